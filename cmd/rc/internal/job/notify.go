package job

import (
	"strings"

	"rcd/cmd/rc/internal/cli/joboption"
)

// Notified returns the names in a value of --notify. RC_NOTIFY is the name of the submitter in the chat, if it
// is another one.
func (r *Tracker) Notified(list string) ([]string, error) {
	if list == "" {
		return nil, nil
	}
	names := strings.Split(list, ",")
	for i, name := range names {
		if names[i] = strings.TrimSpace(name); names[i] != joboption.NotifyMe {
			continue
		}
		if names[i] = r.Config.Env("RC_NOTIFY"); names[i] == "" {
			var err error
			if names[i], err = r.Config.Owner(r.ctx, r.Client, r.Submitter); err != nil {
				return nil, err
			}
		}
	}
	return names, nil
}
