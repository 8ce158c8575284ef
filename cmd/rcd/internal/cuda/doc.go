// Package cuda tests whether a job can use CUDA on a GPU. It needs the driver's libcuda.so.1, and no
// toolkit. Only a child process ever loads that library, because its calls can hang or crash.
//
// Start with Trial in trial.go. child.go has the calls.
package cuda
