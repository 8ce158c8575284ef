// Package yamlconf reads YAML configuration files and writes YAML output for users. Processes of
// the project must not use it to communicate; they use package codec and JSON. Decode rejects
// unknown keys and reports their line, because an ignored mistake can be expensive.
//
// Start with Parse in tree.go, which prepares the text (text.go) and checks the limits. decode.go stores
// the values in a struct, and walk.go offers them as they were typed. encode.go writes YAML.
package yamlconf
