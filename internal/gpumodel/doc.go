// Package gpumodel finds GPUs by the short names that people use, such as a100 for
// "NVIDIA A100-SXM4-80GB".
//
// The lease table and the scheduler must never use it. A name is resolved before its job reaches
// the log, so the rules can change without a feature level.
//
// Start with Labels.
package gpumodel
