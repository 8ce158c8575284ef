package mux

import (
	_ "rcd/internal/testing/tiers"
	_ "rcd/jepsen/sim" // want "only from internal/"
	_ "rcd/model"
)
