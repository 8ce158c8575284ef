// Package model is on layer 0.
package model

import _ "rcd/wire" // want "layer 2 is not below layer 1"
