package volume

import (
	"context"

	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/wire"
)

// checkNoUsers refuses to move a volume while a job or an active service refers to it, because a
// job's specification contains the location of its volumes. The caller must replace {user} in
// v.Dir. A stopped or failed service only causes a warning. The mentioned map records the names of
// those services, so that each is reported once.
func (s *Session) checkNoUsers(ctx context.Context, v model.Volume, mentioned map[string]bool) error {
	all, err := s.usesOf(ctx, v)
	if err != nil {
		return err
	}
	active := all.where(func(u wire.VolumeUse) bool { return !startsOnlyOnRequest(u) }).withServices()
	if len(active) > 0 {
		return refusal(suggest.Textf("volume %q cannot move while it is in use by %s; after the move, you can submit jobs again, and start services with rc service set",
			s.shown(v.Path), s.nameUses(active)).With(s.stepsToEnd(active)...))
	}
	for _, u := range all {
		if !mentioned[u.Service] {
			mentioned[u.Service] = true
			s.Warn(suggest.Textf("%s refers to the old location; to use it after the move, repeat its rc service set command", s.nameUses(uses{u})))
		}
	}
	return nil
}

func startsOnlyOnRequest(u wire.VolumeUse) bool {
	return u.State == model.ServiceStopped.String() || u.State == model.ServiceFailed.String()
}
