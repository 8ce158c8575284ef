// Package textfile normalizes text that users write or paste, which editors, shells and chat
// programs encode in different ways. It never assumes an encoding without evidence in the bytes.
//
// Start with Decode in textfile.go. json.go prepares JSON for parsing, and pasted.go cleans up
// single values such as tokens.
package textfile
