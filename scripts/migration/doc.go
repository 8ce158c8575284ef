// Command migration converts data directories of commit e8ce90ec. scripts/migrate builds and runs it.
// It never writes to the old directories. It knows no old encoding: the program export decodes them.
package main
