package mux

import (
	_ "rcd/internal/tiers"
	_ "rcd/jepsen/sim" // want "only from internal/"
	_ "rcd/model"
)
