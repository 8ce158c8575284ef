// Package mux is on a higher layer than model, but in internal.
package mux

import (
	_ "rcd/internal/auth/mask" // want "never the reverse"
	_ "rcd/model"              // want "only from internal/"
)
