package model

import "errors"

// checkKeep checks KeepS. The lease table checks it against Settings.MaxKeep, and refuses it for arrays.
func (s *JobSpec) checkKeep() error {
	switch {
	case s.KeepS == 0:
	case s.KeepS < 0 || s.KeepS > MaxDurationS:
		return errors.New("the time to keep the devices must be from 0s to 3650d")
	case s.Preemptible:
		return errors.New("a preemptible job cannot keep its devices; omit keep or preemptible")
	case s.Hosts > 1:
		return errors.New("a job on several hosts cannot keep its devices; omit keep")
	}
	return nil
}
