package job

import (
	"strings"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/model"
)

// SetAfter sets the dependencies of the job from the values of --after and --after-any, which can have
// several IDs with commas. An empty value is an error: it is the ID of a submit that has failed.
func (r *Tracker) SetAfter(after, afterAny []string) (err error) {
	if r.After, err = parentIDs("--after", after); err != nil {
		return err
	}
	r.AfterAny, err = parentIDs("--after-any", afterAny)
	return err
}

func parentIDs(flag string, values []string) (ids []string, err error) {
	ids = splitIDs(values)
	if _, err := model.ParseDependencies(ids, nil); err != nil {
		return nil, &failure.Usage{Text: flag + ": " + err.Error()}
	}
	return ids, nil
}

func splitIDs(values []string) (ids []string) {
	for _, value := range values {
		for id := range strings.SplitSeq(value, ",") {
			ids = append(ids, strings.TrimSpace(id))
		}
	}
	return ids
}
