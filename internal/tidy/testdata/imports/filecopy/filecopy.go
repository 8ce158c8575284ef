// Package filecopy is on layer 2.
package filecopy

import _ "rcd/relay" // want "layer 3 is not below layer 2"
