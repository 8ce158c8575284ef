package joboption

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/internal/text/typed"
	"rcd/model"
)

// NoGPUs is the result of ParseGPUs for 0, because 0 stands for a number that is not given.
const NoGPUs = -1

// ParseGPUs parses a number of GPUs.
func ParseGPUs(text string) (int, error) {
	number, err := strconv.Atoi(text)
	if err == nil && number >= 0 {
		return cmp.Or(number, NoGPUs), nil
	}
	if typed := typedGPUs.FindStringSubmatch(text); typed != nil {
		return 0, fmt.Errorf("must be a number; use --gpus %s --select model=%s", typed[2], typed[1])
	}
	if fraction.MatchString(text) {
		return 0, errors.New("must be a whole number; to share a GPU among your jobs, reserve it with rc hold and start them with rc run --in HOLD")
	}
	if indexList.MatchString(text) {
		return 0, fmt.Errorf("must be a number, not a list; use --gpus %d, or choose specific GPUs with --device", strings.Count(text, ",")+1)
	}
	if text == "all" {
		return 0, errors.New("must be a number; for a whole host, give the number of its devices, which rc hosts shows")
	}
	return 0, errors.New("must be a number, such as 2")
}

var (
	fraction  = regexp.MustCompile(`^(\d*[./]\d+|\d+%)$`)
	indexList = regexp.MustCompile(`^(device=)?\d+(,\d+)+$`)
)

// typedGPUs matches a model with a number, as Slurm takes it.
var typedGPUs = regexp.MustCompile(`^(?:gpu:)?([A-Za-z][\w-]*):(\d+)$`)

// ParseAmount parses a number from 1, such as that of the hosts of a job.
func ParseAmount(text string) (int, error) {
	if fraction.MatchString(text) {
		return 0, errors.New("must be a whole number; round it up")
	}
	number, err := strconv.Atoi(text)
	if err != nil || number < 1 {
		return 0, errors.New("must be a positive integer")
	}
	return number, nil
}

// ParsePriority parses a priority. The submit checks its range.
func ParsePriority(text string) (int, error) {
	number, err := strconv.Atoi(text)
	if err != nil {
		return 0, errors.New("must be a number from -10 to 10")
	}
	return number, nil
}

// ParseMemory parses the memory of a job, such as 64G, and returns it in bytes.
func ParseMemory(text string) (int64, error) {
	bytes, err := typed.Size(text)
	if err == nil && bytes < model.MinMemoryBytes {
		return 0, fmt.Errorf("%.40q is less than %s; give a size with a unit, such as 512M or 64G", text, model.FormatMemory(model.MinMemoryBytes))
	}
	return bytes, err
}

// ParseVRAM is ParseMemory for the GPU memory of a job. It also accepts 0, for whole GPUs.
func ParseVRAM(text string) (int64, error) {
	if bytes, err := typed.Size(text); err != nil || bytes == 0 {
		return 0, err
	}
	return ParseMemory(text)
}

// CheckLimit returns an error for a time limit that is too short; 0 means no limit.
func CheckLimit(flag string, d time.Duration) error {
	if d != 0 && d < time.Second {
		return &failure.Usage{Text: flag + " must be at least 1s"}
	}
	return nil
}

// ResultPaths validates, cleans and deduplicates paths for SubmitOptions.Results. flag is used in
// error messages.
func ResultPaths(flag string, values []string) (paths []string, err error) {
	for _, value := range values {
		clean, err := model.CleanResultPath(filepath.ToSlash(value))
		if err != nil {
			return nil, &failure.Usage{Text: flag + ": " + err.Error()}
		}
		if strings.ContainsAny(clean, "*?") { // it would match nothing, and the job would store nothing
			return nil, &failure.Usage{Text: fmt.Sprintf("%s: %.100q is a pattern; name a file, or the directory that contains the files", flag, value)}
		}
		if value == "~" || strings.HasPrefix(value, "~/") { // use ./~ for a directory named ~
			return nil, &failure.Usage{Text: fmt.Sprintf("%s: %.100q is in the home directory, but results must be in the job's directory; use a relative path such as out, and let the job write there", flag, value)}
		}
		if !slices.Contains(paths, clean) {
			paths = append(paths, clean)
		}
	}
	return paths, nil
}

// NotifyMe is the name in --notify for the submitter.
const NotifyMe = "me"

// packagesOnlySetup runs nothing. A host builds an environment only for a job that has a setup.
const packagesOnlySetup = "# only the local packages"

// SetupForPackages returns the setup of a job with --local-packages. A container job never gets the
// packages, so it needs none.
func SetupForPackages(setup, image string) string {
	if model.CleanSetup(setup) == "" && image == "" {
		return packagesOnlySetup
	}
	return setup
}
