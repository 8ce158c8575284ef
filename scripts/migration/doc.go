// Command migration converts data directories of commit e8ce90ec. scripts/migrate builds and runs it.
// It never writes to the old directories. Only the program export decodes the old formats.
package main
