//go:build never

// Package probe is checked under every build tag.
package probe

import (
	_ "github.com/NVIDIA/go-nvml/pkg/nvml"
	_ "rcd/relay/session" // want "layer 3 is not below layer 2"
)
