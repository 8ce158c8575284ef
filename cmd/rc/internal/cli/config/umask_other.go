//go:build !unix

package config

import "rcd/model"

// Umask is empty, because this system has none.
var Umask model.Umask
