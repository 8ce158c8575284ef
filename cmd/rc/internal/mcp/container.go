package mcp

import "rcd/client"

// ContainerArgs run a command in a container, as the flags of rc run do.
type ContainerArgs struct {
	Image      string   `json:"image,omitempty" jsonschema:"Container image. Must include bash."`
	Mounts     []string `json:"mounts,omitempty" jsonschema:"Host directories to mount: DIR or DIR:ro."`
	Entrypoint *string  `json:"entrypoint,omitempty" jsonschema:"Override the image entrypoint, which receives bash -c COMMAND. Empty for none."`
	Pull       string   `json:"pull,omitempty" jsonschema:"always, missing or never. Default: if missing or outdated."`
}

// with returns a request with the container.
func (c ContainerArgs) with(o client.SubmitOptions) client.SubmitOptions {
	o.Image, o.Mounts, o.Entrypoint, o.Pull = c.Image, c.Mounts, c.Entrypoint, c.Pull
	return o
}

// change returns changes of a job with the arguments that are given.
func (c ContainerArgs) change(o client.AgainOptions) client.AgainOptions {
	o.Entrypoint = c.Entrypoint
	if c.Image != "" {
		o.Image = &c.Image
	}
	if c.Mounts != nil {
		o.Mounts = &c.Mounts
	}
	if c.Pull != "" {
		o.Pull = &c.Pull
	}
	return o
}
