// Package nospace recognizes a full disk or an exceeded disk quota in the output of other programs,
// such as pip, uv and conda. It only selects advice, and must never decide what is deleted.
//
// Start with In.
package nospace
