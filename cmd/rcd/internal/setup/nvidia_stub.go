//go:build !cgo

package setup

// SupportsNVIDIA is whether this build can load the library of NVIDIA's driver.
const SupportsNVIDIA = false
