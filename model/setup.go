package model

import (
	"errors"
	"fmt"
	"strings"
)

// MaxSetupBytes limits the --setup command, which builds a job's software environment. The command
// is printed in every build, and a longer one belongs in a script.
const MaxSetupBytes = 16 << 10

// CleanSetup normalizes a setup command for JobSpec.Setup. It converts Windows line endings,
// because sh would treat the CR as part of a word. It also trims surrounding white space, so that a
// difference in white space alone does not cause the job's environment to be rebuilt.
func CleanSetup(text string) string {
	return strings.TrimSpace(strings.ReplaceAll(text, "\r\n", "\n"))
}

// CheckSetup returns an error if a text cannot be JobSpec.Setup.
func CheckSetup(text string) error {
	switch {
	case len(text) > MaxSetupBytes:
		return fmt.Errorf("the set-up has %d bytes and the limit is %d; put it into a script of the project, and use: sh SCRIPT", len(text), MaxSetupBytes)
	case !plainText(text):
		return errors.New("the set-up contains a NUL character or is not UTF-8; put it into a script of the project, and use: sh SCRIPT")
	}
	return nil
}

func (s *JobSpec) checkSetup() error {
	switch {
	case s.Setup == "" && s.Rebuild:
		return errors.New("--rebuild builds the environment of a set-up again, and the job has none; add --setup, or omit --rebuild")
	case s.Setup == "":
		return nil
	case s.Files:
		return errors.New("a set-up needs the files in the cluster, and they cannot be stored there; exclude large files in .rcignore")
	case s.Bundle == nil:
		return errors.New("a set-up runs in a copy of the submitted files, and the job has none; add --sync DIR")
	}
	return CheckSetup(s.Setup)
}

// CheckSetupOfArray rejects a setup command that contains the {NAME} placeholder of an --each
// parameter, because it would not be substituted. ${NAME} is a shell variable, and is allowed.
func CheckSetupOfArray(setup string, each []Axis) error {
	for _, axis := range each {
		placeholder := "{" + axis.Name + "}"
		if strings.Count(setup, placeholder) > strings.Count(setup, "$"+placeholder) {
			return fmt.Errorf("the set-up contains %s, but values are not put into it; write \"$%s\" for one environment for each value, or use %[1]s only in the command",
				placeholder, EachEnv(axis.Name))
		}
	}
	return nil
}
