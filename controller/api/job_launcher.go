package api

import (
	"path"
	"slices"
	"strings"

	"rcd/model"
)

// checkLauncher refuses a multi-node job whose launcher would not connect the hosts. Each host would
// train its own model, and the job would succeed.
func checkLauncher(spec *model.JobSpec) error {
	command := withoutWrappers(spec.Command)
	if spec.Hosts < 2 || len(command) == 0 {
		return nil
	}
	const useTorchrun = "would train separately on each host; start the script with torchrun instead, as in: torchrun train.py. " +
		"If a configuration file on the hosts connects them, wrap the command in sh -c"
	switch program, args := path.Base(command[0]), command[1:]; {
	case program == "deepspeed" && !hasOption(args, "-H", "--hostfile"):
		return badRequest("deepspeed without --hostfile %s", useTorchrun)
	// For several processes per host, Accelerate calls torchrun, which reads rc's variables.
	case program == "accelerate" && slices.Index(args, "launch") == 0 && spec.PerHost() == 1 &&
		!hasOption(args, "--num_machines", "--config_file", "--multi_gpu"):
		return badRequest("with one GPU per host, accelerate launch without --num_machines or --config_file %s", useTorchrun)
	}
	return nil
}

// withoutWrappers removes the words before the program in commands such as "uv run deepspeed" and
// "env A=1 deepspeed". It stops at a wrapper's option, whose value could be mistaken for the program.
func withoutWrappers(command []string) []string {
	for len(command) > 1 {
		switch first := path.Base(command[0]); {
		case slices.Contains([]string{"uv", "poetry", "pixi", "pdm"}, first) && command[1] == "run":
			command = command[2:]
		case first == "env", strings.Index(command[0], "=") > 0:
			command = command[1:]
		default:
			return command
		}
	}
	return command
}

// hasOption reports whether an argument begins with one of the names, so it may include a value.
// Accelerate accepts hyphens in place of underscores.
func hasOption(args []string, names ...string) bool {
	hyphenated := func(text string) string { return strings.ReplaceAll(text, "_", "-") }
	return slices.ContainsFunc(args, func(arg string) bool {
		return slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(hyphenated(arg), hyphenated(name)) })
	})
}
