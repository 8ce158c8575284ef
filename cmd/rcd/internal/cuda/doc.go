// Package cuda tests whether a job can use CUDA on a GPU. It requires the driver's libcuda.so.1,
// but not the CUDA toolkit. Only a child process may load that library, because its calls can hang
// or crash.
//
// Start with Trial in trial.go. child.go makes the CUDA calls.
package cuda
