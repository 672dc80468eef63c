package kafka

// Version is that of Wellhead that this package is a part of. LibraryVersion tells the same of the
// library that a program links with.
const Version = "0.3.0-dev"
