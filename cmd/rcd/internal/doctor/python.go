package doctor

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"rcd/agent/config"
	"rcd/agent/setupenv"
)

// python checks whether --setup can make a virtual environment with pip, and Triton can compile.
func (h *host) python(ctx context.Context) Line {
	path := os.Getenv("PATH")
	path = cmp.Or(h.config.JobEnv(config.Account{}, path)["PATH"], path)
	program := setupenv.FindPython(path)
	if program == "" {
		return ok("not installed, so --setup without an image has no pip")
	}
	p, err := setupenv.Describe(ctx, program, "/")
	switch {
	case err != nil:
		return Line{Status: Warning, Text: "jobs with --setup fail, because " + err.Error(), Fix: "repair it, or set PATH under env in agent.yaml"}
	case p.MissingPackage() != "":
		return Line{Status: Warning, Text: "jobs with --setup fail, because " + program + " cannot create a virtual environment with pip", Fix: "apt install " + strings.Join(append([]string{p.MissingPackage()}, buildPackages(p, path)...), " ")}
	case buildPackages(p, path) != nil:
		return Line{Status: Warning, Text: "torch.compile and vLLM fail, because they need Python.h and a compiler", Fix: "apt install " + strings.Join(buildPackages(p, path), " ")}
	}
	return ok("%s is Python %s and can create --setup environments", program, p.Version)
}

// buildPackages returns the packages of Debian and Ubuntu that jobs with this PATH lack for extensions in C.
func buildPackages(p setupenv.Python, path string) (missing []string) {
	if !p.HasHeaders {
		missing = append(missing, "python3-dev")
	}
	if !slices.ContainsFunc(filepath.SplitList(path), func(dir string) bool { return hasProgram(filepath.Join(dir, "g++")) }) {
		missing = append(missing, "g++")
	}
	return missing
}
