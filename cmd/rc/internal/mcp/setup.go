package mcp

// SetupArgs build the environment of a command, as the flags of rc run do.
type SetupArgs struct {
	Setup   *string `json:"setup,omitempty" jsonschema:"With sync: commands that install dependencies, such as pip install -e . Runs once per host, in a virtual environment. Empty for none."`
	Rebuild bool    `json:"rebuild,omitempty" jsonschema:"Run setup even if the environment is cached."`

	LocalPackages *bool `json:"local_packages,omitempty" jsonschema:"With sync: first install the packages of its local virtual environment."`
}
