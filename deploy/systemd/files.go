// Package systemd contains the files of this directory, so that rcd init installs the same ones as the
// archives and the packages.
package systemd

import "embed"

// Files contains the units and the setting for logind.
//
//go:embed *.service *.conf
var Files embed.FS
