// Package session is on layer 2.
package session

import (
	_ "github.com/hashicorp/yamux"
	_ "rcd/model"
	_ "rcd/relay" // want "layer 3 is not below layer 3"
)
