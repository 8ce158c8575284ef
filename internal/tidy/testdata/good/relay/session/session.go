// Package session is above all of the others.
package session

import (
	"time"

	_ "rcd/fsm/command"
	_ "rcd/model"
)

func Age() time.Duration { return time.Since(time.Time{}) }
