package fsm

import "rcd/model"

// keptWords describes the part of a job in keeping the devices of a failed one.
func keptWords(j *model.Job) []string {
	switch {
	case j.KeptBy != 0:
		return []string{"kept by " + model.JobID(j.KeptBy)}
	case j.NotKept != "":
		return []string{"not kept (" + j.NotKept + ")"}
	case j.Takeover != nil && !j.State.Terminal():
		return []string{"takes over " + model.JobID(j.Takeover.Hold)}
	}
	return nil
}
