// Package checkpoint classifies files by name and size. A checkpoint
// consists of model weights and the small files beside them, such as config.json. The weights are
// useless without those files, so rc keeps them together. A report is a log, a table, a plot or a
// metrics file, and belongs to no checkpoint. File names are slash-separated paths.
//
// Start with checkpoint.go. find.go searches a temporary directory.
package checkpoint
