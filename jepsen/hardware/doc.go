// Command hardware tests rc on a real NVIDIA GPU. It starts its own cluster, checks what the manual
// promises about GPUs, and writes a short report. scripts/test --gpu builds and runs it.
//
// People run it on machines that matter to them. It must never change a setting of a GPU, use managed
// memory, touch a GPU that is in use, or leave anything behind. The report must not identify the
// machine.
//
// Start with the list in checks.go. Jobs run work/work.c, and nvidia-smi is the independent witness
// (smi.go). The tests of this package run the same checks against the mock driver.
package main
