# The compilers that kv739 accepts, and the language that it is written in. The public headers
# stay within C99 and C++17, because other projects compile them.
set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)  # there are none
set(CMAKE_C_STANDARD 23)
set(CMAKE_POSITION_INDEPENDENT_CODE ON)

set(kv739_lowest_GNU 16)
set(kv739_lowest_Clang 22)
if(CMAKE_CXX_COMPILER_VERSION VERSION_LESS "${kv739_lowest_${CMAKE_CXX_COMPILER_ID}}")
  message(FATAL_ERROR "kv739 needs GCC ${kv739_lowest_GNU} or Clang ${kv739_lowest_Clang}, or later, but "
    "${CMAKE_CXX_COMPILER} has version ${CMAKE_CXX_COMPILER_VERSION}. Set CC and CXX to a newer "
    "compiler, and use a new build directory.")
endif()

# Debian 12's Abseil expects other standard headers to bring this one.
set(KV739_ABSEIL_OPTIONS $<$<COMPILE_LANGUAGE:CXX>:--include=cstdint>)
