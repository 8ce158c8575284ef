package main

import _ "embed" // for shimProgram

// shimProgram is the executable of agent/rcd-shim. The file is empty, and scripts/build replaces it
// for the compiler only. So no build contains the shim of other sources.
//
//go:embed rcd-shim.bin
var shimProgram string
