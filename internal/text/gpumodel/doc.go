// Package gpumodel matches short GPU model names, such as a100, to full names, such as "NVIDIA
// A100-SXM4-80GB".
//
// The replicated state machine and the scheduler must never use this package. Names are resolved
// before a job is written to the Raft log, so the matching rules can change without a new feature
// level.
//
// Start with Labels.
package gpumodel
