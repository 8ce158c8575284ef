package wire

// HeaderWarning is a response header that names an ignored part of the request body, such as an
// unknown field. It appears once for each warning. See also HeaderStrict.
const HeaderWarning = "Rc-Warning"
