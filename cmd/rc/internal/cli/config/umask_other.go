//go:build !unix

package config

import "rcd/model"

// Umask is empty, because this system has none.
var Umask model.Umask

// PrivateGroup is false, because it only qualifies Umask.
func PrivateGroup() bool { return false }
