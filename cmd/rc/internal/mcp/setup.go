package mcp

// SetupArgs build the environment of a command, as the flags of rc run do.
type SetupArgs struct {
	Setup   *string `json:"setup,omitempty" jsonschema:"With sync: commands that install its packages, such as pip install -e . A host runs them once, in a virtual environment. Empty: none."`
	Rebuild bool    `json:"rebuild,omitempty" jsonschema:"Run setup even if the host has that environment."`
}
