// Package tiers is outside the layers, but in internal.
package tiers

import (
	_ "rcd/internal/net/mux"
	_ "rcd/jepsen/sim" // want "only from internal/"
)
