package probe

import "os"

// WSLDriverDir is where WSL2 provides nvidia-smi and the libraries of the Windows driver. WSL2 adds it
// to the PATH of terminals, but not to that of services, sudo or SSH sessions.
const WSLDriverDir = "/usr/lib/wsl/lib"

// WSLLibraryAdvice tells the user how to fix a missing driver library on WSL2. It advises against
// installing a Linux driver, which would hide the libraries that Windows provides.
const WSLLibraryAdvice = "install NVIDIA's driver on Windows, not in WSL, and check that ldconfig -p lists " + WSLDriverDir

// HasWSLDriverDir reports whether WSLDriverDir exists.
func HasWSLDriverDir() bool {
	_, err := os.Stat(WSLDriverDir)
	return err == nil
}
