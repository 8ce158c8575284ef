package slowdisk

// File is the name of the file that slows the syncs in its directory for as long as it exists. Its
// first line is the delay of one sync, such as "70ms". Each delayed sync appends one byte.
const File = "slow-syncs"
