package slurm

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"rcd/internal/text/typed"
)

// queryVariables returns the options of a command that Slurm also reads from variables, by variable.
func queryVariables(command string) map[string]string {
	switch command {
	case "squeue":
		return map[string]string{
			"SQUEUE_ALL": "all", "SQUEUE_ARRAY": "array", "SQUEUE_FORMAT": "format", "SQUEUE_NAMES": "name",
			"SQUEUE_PARTITION": "partition", "SQUEUE_STATES": "states", "SQUEUE_USERS": "user",
		}
	case "sacct":
		return map[string]string{"SACCT_FORMAT": "format"}
	case "scancel":
		return map[string]string{
			"SCANCEL_NAME": "name", "SCANCEL_STATE": "state", "SCANCEL_USER": "user",
			"SCANCEL_CTLD": "ctld", "SCANCEL_HURRY": "hurry", "SCANCEL_VERBOSE": "verbose",
			"SCANCEL_BATCH": "batch", "SCANCEL_FULL": "full", "SCANCEL_INTERACTIVE": "interactive",
		}
	}
	return nil
}

// alsoOverriddenBy names, for an option in a variable, a second option that replaces it.
var alsoOverriddenBy = map[string]string{"user": "me", "name": "jobname", "format": "brief"}

// readQueryVariables returns the translated options in the variables that the command line does not override, and the
// names of the variables without an effect. scancel refuses those, because it would cancel other jobs than Slurm does.
func (c *Call) readQueryVariables(s subset, line []given) (options []given, unused []string, err error) {
	known := queryVariables(s.name)
	for _, pair := range c.Environ {
		name, value, _ := strings.Cut(pair, "=")
		if !isQueryVariable(s.name, name, value) {
			continue
		}
		long := known[name]
		if slices.ContainsFunc(line, func(o given) bool { return o.long == long || o.long == alsoOverriddenBy[long] }) {
			continue
		}
		r := rule{option: option{argument: needsValue}, treatment: refused}
		if long != "" {
			r = s.rule(long)
		}
		switch {
		case r.argument == noValue && isOff(value):
		case r.treatment == refused && s.name == "scancel":
			return nil, nil, fmt.Errorf("the variable %s is not supported, so nothing was cancelled; unset it", name)
		case r.treatment != translated:
			unused = append(unused, name)
		default:
			if err := checkQueryValue(s.name, long, value); err != nil {
				return nil, nil, fmt.Errorf("variable %s: %w", name, err)
			}
			options = append(options, given{long, value, r.argument == needsValue})
		}
	}
	return options, unused, nil
}

// isQueryVariable reports whether a variable changes what a command does in Slurm. An empty filter of scancel counts,
// because it must not select all jobs.
func isQueryVariable(command, name, value string) bool {
	switch name {
	case "SLURM_CLUSTERS":
		return value != ""
	case "SLURM_TIME_FORMAT":
		return value != "" && value != "standard" && command != "scancel"
	}
	return strings.HasPrefix(name, strings.ToUpper(command)+"_") && (value != "" || command == "scancel")
}

func isOff(value string) bool {
	on, err := typed.Bool(value)
	parsedAsFalse := err == nil && !on
	return value == "" || strings.EqualFold(value, "f") || parsedAsFalse
}

// checkQueryValue returns the error that the command would have for a value, so that it can name the variable.
func checkQueryValue(command, long, value string) (err error) {
	switch {
	case value == "":
		return errors.New("it is empty; give it a value, or unset it")
	case long == "format" && command == "sacct":
		_, err = parseSacctFormat(value)
	case long == "format":
		_, err = parseSqueueFormat(value)
	case long == "state" || long == "states":
		_, err = parseStates(value)
	}
	return err
}
