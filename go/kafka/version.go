package kafka

// Version is the Wellhead version of this package. LibraryVersion reports that of the linked
// library.
const Version = "0.6.0-dev"
