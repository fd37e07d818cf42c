# The programs and the library contain their libstdc++, so that they run on hosts that have only
# Debian's. It stays hidden, because Debian's C++ libraries keep using their own.
include(CMakeDependentOption)
cmake_dependent_option(KV739_STATIC_RUNTIME "Link libstdc++ into lib739kv" OFF KV739_CLIENT_ONLY ON)
if(KV739_STATIC_RUNTIME)
  add_link_options($<$<LINK_LANGUAGE:CXX>:-static-libstdc++> LINKER:--exclude-libs,libstdc++.a)
endif()

# A sanitizer's runtime is part of the program, and must replace functions of the C library.
if(NOT KV739_SANITIZE AND NOT KV739_CLIENT_ONLY)
  set(hidden "$<$<STREQUAL:$<TARGET_PROPERTY:TYPE>,EXECUTABLE>:LINKER:--version-script=${CMAKE_CURRENT_LIST_DIR}/program.map>")
  add_link_options(${hidden})
endif()

# kv739_share_allocation(library): the library frees what Abseil allocates, so both must use the
# process's operators new and delete, which a program or its sanitizer may replace. A stub that is
# named like the system's libstdc++ keeps the linker from taking them out of the archive.
function(kv739_share_allocation library)
  if(NOT KV739_STATIC_RUNTIME)
    return()
  endif()
  set(text "")
  foreach(operator _Znwm _Znam _ZdlPv _ZdaPv _ZdlPvm _ZdaPvm)
    foreach(variant "" RKSt9nothrow_t St11align_val_t St11align_val_tRKSt9nothrow_t)
      string(APPEND text "void ${operator}${variant}(void) {}\n")
    endforeach()
  endforeach()
  file(CONFIGURE OUTPUT allocation_stub.c CONTENT "${text}")
  add_library(kv739_allocation_stub SHARED ${CMAKE_CURRENT_BINARY_DIR}/allocation_stub.c)
  set_target_properties(kv739_allocation_stub PROPERTIES NO_SONAME ON)
  target_link_options(kv739_allocation_stub PRIVATE LINKER:-soname,libstdc++.so.6)
  target_link_libraries(${library} PRIVATE LINKER:$<TARGET_FILE:kv739_allocation_stub>)  # so no run path
  add_dependencies(${library} kv739_allocation_stub)
endfunction()
