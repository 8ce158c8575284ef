// Package condameta tells the Python packages that conda, mamba or pixi installed from those that pip
// added. rc uses it for the submitter's environment, and the host for the job's.
//
// Start with Owners in manifest.go.
package condameta
