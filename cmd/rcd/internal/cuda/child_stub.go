//go:build !cgo || !linux

package cuda

// Main fails, because this build cannot load a library. For that reason it finds no GPU to test, either.
func Main(string) int { return 1 }
