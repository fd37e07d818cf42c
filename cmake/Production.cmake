# Builds that are installed: optimized, with all of Debian's hardening flags.
if(NOT CMAKE_BUILD_TYPE AND NOT CMAKE_CONFIGURATION_TYPES)
  set(CMAKE_BUILD_TYPE RelWithDebInfo CACHE STRING "Build type" FORCE)
endif()

# The command that checks this build; the binaries are its remaining arguments.
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
set(KV739_PRODUCTION_CHECK ${PROJECT_SOURCE_DIR}/cmake/check_production.sh
  ${PROJECT_BINARY_DIR}/compile_commands.json)

find_program(KV739_DPKG_BUILDFLAGS dpkg-buildflags)
if(NOT KV739_DPKG_BUILDFLAGS)
  message(WARNING "dpkg-buildflags (package dpkg-dev) is missing, so no hardening flags are added. "
    "Install it, or set this system's flags in CFLAGS, CXXFLAGS and LDFLAGS.")
  return()
endif()

foreach(kind CPPFLAGS CXXFLAGS LDFLAGS)
  execute_process(
    COMMAND ${CMAKE_COMMAND} -E env "DEB_BUILD_MAINT_OPTIONS=hardening=+all reproducible=-all"
      ${KV739_DPKG_BUILDFLAGS} --get ${kind}
    OUTPUT_VARIABLE flags COMMAND_ERROR_IS_FATAL ANY)
  separate_arguments(debian_${kind} UNIX_COMMAND "${flags}")
endforeach()
# The build type chooses these. _FORTIFY_SOURCE needs optimization.
list(FILTER debian_CXXFLAGS EXCLUDE REGEX "^-(g|O.*)$")
add_compile_options(${debian_CXXFLAGS} "$<$<NOT:$<CONFIG:Debug>>:${debian_CPPFLAGS}>")
add_link_options(${debian_LDFLAGS})
