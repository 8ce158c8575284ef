// Package mux is on a higher layer than model, but in internal.
package mux

import _ "rcd/model" // want "only from internal/"
