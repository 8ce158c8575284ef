// Package exfat gives tests a disk that ignores case, and has the rules of Windows for names. It
// works only on Linux, and mounts nothing outside the test's own namespaces.
package exfat
