# What is used and why: docs/internals/dependencies.md. The lowest versions are Debian 12's.
set(CMAKE_FIND_PACKAGE_PREFER_CONFIG TRUE)
find_package(Threads REQUIRED)
find_package(OpenSSL 3.0 REQUIRED)
find_package(Protobuf 3.21 MODULE REQUIRED)
# Without this target, gRPC asks pkg-config for RE2 in a dozen ways. On Debian 13 that takes a
# minute, because pkg-config visits each of Abseil's parts once for every path that leads there.
find_package(re2 CONFIG QUIET)
if(NOT TARGET re2::re2)
  add_library(re2::re2 INTERFACE IMPORTED)
  set_target_properties(re2::re2 PROPERTIES INTERFACE_COMPILE_OPTIONS -pthread INTERFACE_LINK_LIBRARIES re2)
endif()
find_package(gRPC 1.51 CONFIG REQUIRED)
# Its own version check accepts only an exact match.
find_package(absl CONFIG REQUIRED)
if(absl_VERSION AND absl_VERSION VERSION_LESS 20220623)
  message(FATAL_ERROR "kv739 needs Abseil 20220623 or later, but this system has ${absl_VERSION}.")
endif()
find_package(PkgConfig REQUIRED)
pkg_check_modules(XXHASH REQUIRED IMPORTED_TARGET libxxhash>=0.8)
# On x86-64, Debian's library can choose the CPU's widest instructions at run time.
include(CheckLibraryExists)
check_library_exists("${XXHASH_LINK_LIBRARIES}" XXH3_64bits_withSeed_dispatch "" KV739_XXHASH_DISPATCH)
find_path(KV739_XXHASH_DISPATCH_HEADER xxh_x86dispatch.h HINTS ${XXHASH_INCLUDE_DIRS})
if(KV739_XXHASH_DISPATCH AND KV739_XXHASH_DISPATCH_HEADER)
  set_property(TARGET PkgConfig::XXHASH APPEND PROPERTY INTERFACE_COMPILE_DEFINITIONS KV739_XXHASH_DISPATCH)
endif()
if(KV739_CLIENT_ONLY)
  return()
endif()
find_package(RocksDB CONFIG REQUIRED)
# The store works around the bugs of 7.8, and relies on their fixes in later versions.
if(NOT RocksDB_VERSION MATCHES "^(7\\.8|9)\\." AND NOT (RocksDB_VERSION MATCHES "^8\\."
    AND RocksDB_VERSION VERSION_GREATER_EQUAL 8.9.1))
  message(FATAL_ERROR "kv739 needs RocksDB 7.8, or 8.9.1 to 9.x, but this system has ${RocksDB_VERSION}.")
endif()
find_package(Boost 1.74 CONFIG REQUIRED)  # headers alone
if(KV739_SANITIZE MATCHES "thread")
  # The thread sanitizer does not know fences. Nothing of ours relies on those
  # that Asio puts around handlers: its queue has a mutex.
  target_compile_definitions(Boost::headers INTERFACE BOOST_ASIO_DISABLE_FENCED_BLOCK)
endif()
find_package(ZLIB REQUIRED)
find_package(yaml-cpp 0.7 CONFIG REQUIRED)
find_package(CLI11 2.1 CONFIG REQUIRED)
find_package(nlohmann_json 3.11 CONFIG REQUIRED)
# Its CMake files would ask for the HTTP server too that comes with it.
pkg_check_modules(PROMETHEUS REQUIRED IMPORTED_TARGET prometheus-cpp-core>=1.0)
pkg_check_modules(ZSTD REQUIRED IMPORTED_TARGET libzstd>=1.5)
pkg_check_modules(CURL REQUIRED IMPORTED_TARGET libcurl>=7.87)
pkg_check_modules(LIBEDIT REQUIRED IMPORTED_TARGET libedit)
pkg_check_modules(HIREDIS REQUIRED IMPORTED_TARGET hiredis>=0.14)
pkg_check_modules(LUA REQUIRED lua5.1-cjson lua5.1-bitop lua5.1)
pkg_check_modules(SECCOMP REQUIRED IMPORTED_TARGET libseccomp>=2.5)
# The server's allocator; sanitizers bring their own.
if(NOT KV739_SANITIZE)
  pkg_check_modules(JEMALLOC IMPORTED_TARGET jemalloc)
  if(NOT JEMALLOC_FOUND)
    message(STATUS "jemalloc not found: kv739d uses the C library's allocator and is slower")
  endif()
endif()
