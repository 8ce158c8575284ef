// Package textfile reads text that users write or paste. Text is UTF-8, or UTF-16 with a byte order
// mark. The package never guesses an encoding.
//
// Start with Decode and Check in textfile.go. read.go limits the size of files, json.go prepares JSON
// for parsing, and pasted.go cleans up single values such as tokens.
package textfile
