package doctor

import (
	"cmp"
	"context"
	"os"

	"rcd/agent/config"
	"rcd/internal/setupenv"
)

// python checks whether --setup can make a virtual environment with pip.
func (h *host) python(ctx context.Context) Line {
	path := os.Getenv("PATH")
	program := setupenv.FindPython(cmp.Or(h.config.JobEnv(config.Account{}, path)["PATH"], path))
	if program == "" {
		return ok("not installed, so --setup without an image has no pip")
	}
	p, err := setupenv.Describe(ctx, program, "/")
	switch {
	case err != nil:
		return Line{Status: Warning, Text: "jobs with --setup fail, because " + err.Error(), Fix: "repair it, or set PATH under env in agent.yaml"}
	case p.MissingPackage() != "":
		return Line{Status: Warning, Text: "jobs with --setup fail, because " + program + " cannot make a virtual environment with pip", Fix: "apt install " + p.MissingPackage()}
	}
	return ok("%s is Python %s, and can make the environments of --setup", program, p.Version)
}
