// Package systemd embeds the systemd files in this directory, so that rcd init installs the same
// files as the release archives and packages.
package systemd

import "embed"

// Files contains the units and the setting for logind.
//
//go:embed *.service *.conf
var Files embed.FS
