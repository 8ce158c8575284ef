// Package durable replaces files atomically: after a crash or a power failure, a file has either
// the old or the new content.
package durable
