package wire

// HeaderWarning names a part of the body of a request that was ignored, such as an unknown field. A
// response has it once for each warning. See also HeaderStrict.
const HeaderWarning = "Rc-Warning"
