# shellcheck shell=bash disable=SC2034
# Sourced by the scripts that place the C library. It sets the suffix of a shared library, the
# option that strips one, and the system libraries that the static one needs. Those come from
# `rustc --print native-static-libs`, without the ones that a C compiler adds by itself.
system=$(uname)
if [ "$system" = Darwin ]; then
    shared=dylib strip_option=-x
    system_libraries="-framework CoreFoundation -framework Security"
    system_libraries+=" -framework SystemConfiguration -liconv"
else
    shared=so strip_option=--strip-unneeded
    system_libraries="-lpthread -ldl -lm -lrt"
fi
