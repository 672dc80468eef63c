/* Includes the C library's header, or explains how to install it. */
#ifndef WELLHEAD_GO_LIBRARY_H
#define WELLHEAD_GO_LIBRARY_H

#if defined(__has_include)
#if !__has_include("wellhead.h")
#error "the C library of wellhead is missing: run `make install`, or `make lib` in a checkout"
#endif
#endif
#include "wellhead.h"

#endif
