# lib739kv and the kv739 command.

# ---- the library ----

# Hidden: the shared library exports only the C interface.
function(kv739_client_part name type)
  add_library(${name} ${type} EXCLUDE_FROM_ALL ${ARGN})
  kv739_warnings(${name})
  kv739_unity(${name} MERGE ALL)
  set_target_properties(${name} PROPERTIES CXX_VISIBILITY_PRESET hidden VISIBILITY_INLINES_HIDDEN ON)
  target_include_directories(${name} PUBLIC ${CMAKE_CURRENT_SOURCE_DIR})
  target_link_libraries(${name} PUBLIC kv739_common kv739_grpc_clock kv739_version
    absl::flat_hash_map absl::inlined_vector absl::strings absl::time Threads::Threads)
endfunction()

# The client and its C interface are compiled once. Only the sources that use protobuf
# messages are compiled for each runtime: kv739_client_core has the lite one, for the
# shared library, and kv739_client_full the full one, for programs that contain a client.
file(GLOB message_sources CONFIGURE_DEPENDS link/server_link.cc link/wire.cc)
file(GLOB admin_sources CONFIGURE_DEPENDS admin/*.cc)
file(GLOB api_sources CONFIGURE_DEPENDS api/*.cc)
file(GLOB client_sources CONFIGURE_DEPENDS engine/*.cc runtime/*.cc coordination/*.cc link/*.cc)
list(REMOVE_ITEM client_sources ${message_sources})
kv739_client_part(kv739_client OBJECT ${client_sources})
kv739_client_part(kv739_api OBJECT ${api_sources})

function(kv739_client_for runtime name)
  kv739_client_part(${name}_admin OBJECT ${ARGN})
  kv739_seldom(${name}_admin ONCE)
  target_link_libraries(${name}_admin PUBLIC ${runtime})
  kv739_client_part(${name} STATIC ${message_sources})
  target_link_libraries(${name} PUBLIC kv739_client ${name}_admin)
endfunction()
kv739_client_for(kv739_proto_lite kv739_client_core ${admin_sources})
if(NOT KV739_CLIENT_ONLY)
  list(FILTER admin_sources EXCLUDE REGEX "/cluster_client\\.cc$")  # in kv739_admin
  kv739_client_for(kv739_admin kv739_client_full ${admin_sources})
endif()

add_library(739kv SHARED)
set_target_properties(739kv PROPERTIES
  SOVERSION 1 VERSION ${PROJECT_VERSION}
  LINK_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/lib739kv.map
  INTERFACE_INCLUDE_DIRECTORIES
    "$<BUILD_INTERFACE:${CMAKE_CURRENT_SOURCE_DIR}>;$<INSTALL_INTERFACE:${CMAKE_INSTALL_INCLUDEDIR}>")
# The lite runtime is named first: gRPC's CMake target brings the full one
# along, which is then not needed and not linked.
target_link_libraries(739kv PRIVATE protobuf::libprotobuf-lite kv739_api kv739_client_core)
kv739_order_objects(739kv)
kv739_share_allocation(739kv)
# The name that find_package gives, for projects that take this one in.
add_library(kv739::739kv ALIAS 739kv)
target_link_options(739kv PRIVATE
  LINKER:--version-script=${CMAKE_CURRENT_SOURCE_DIR}/lib739kv.map
  LINKER:--as-needed LINKER:--exclude-libs,ALL
  LINKER:-z,nodelete)  # its last threads end by themselves, after a dlclose too

if(KV739_CLIENT_ONLY AND NOT KV739_INSTALL)
  return()
endif()

# ---- how programs find it: pkg-config and find_package(kv739) ----

set(PC_LIBS "-L\${libdir} -l739kv")
file(RELATIVE_PATH PC_PREFIX /${CMAKE_INSTALL_LIBDIR}/pkgconfig /)
set(PC_PREFIX "\${pcfiledir}/${PC_PREFIX}")
set(PC_LIBDIR "\${prefix}/${CMAKE_INSTALL_LIBDIR}")
set(PC_INCLUDEDIR "\${prefix}/${CMAKE_INSTALL_INCLUDEDIR}")
configure_file(lib739kv.pc.in ${CMAKE_CURRENT_BINARY_DIR}/lib739kv.pc @ONLY)
# For programs built against the build tree, with its path inside:
# PKG_CONFIG_PATH=build/release/pkgconfig.
set(PC_PREFIX ${PROJECT_SOURCE_DIR})
set(PC_LIBDIR ${CMAKE_CURRENT_BINARY_DIR})
set(PC_INCLUDEDIR ${CMAKE_CURRENT_SOURCE_DIR})
set(PC_LIBS "-L\${libdir} -l739kv -Wl,-rpath,\${libdir}")
configure_file(lib739kv.pc.in ${PROJECT_BINARY_DIR}/pkgconfig/lib739kv.pc @ONLY)

include(CMakePackageConfigHelpers)
write_basic_package_version_file(${CMAKE_CURRENT_BINARY_DIR}/kv739ConfigVersion.cmake
  COMPATIBILITY SameMajorVersion)
set(KV739_PACKAGE_DIR ${CMAKE_INSTALL_LIBDIR}/cmake/kv739)
set(runtime lib739kv)
if(KV739_PACKAGE)
  set(runtime lib739kv1)  # a package of its own
endif()
install(TARGETS 739kv EXPORT kv739Targets
  LIBRARY COMPONENT ${runtime} NAMELINK_COMPONENT lib739kv)
install(FILES lib739kv.h lib739kv_strings.h
  DESTINATION ${CMAKE_INSTALL_INCLUDEDIR} COMPONENT lib739kv)
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/lib739kv.pc
  DESTINATION ${CMAKE_INSTALL_LIBDIR}/pkgconfig COMPONENT lib739kv)
install(FILES kv739.hpp DESTINATION ${CMAKE_INSTALL_INCLUDEDIR} COMPONENT lib739kv)
install(FILES kv739Config.cmake ${CMAKE_CURRENT_BINARY_DIR}/kv739ConfigVersion.cmake
  DESTINATION ${KV739_PACKAGE_DIR} COMPONENT lib739kv)
install(FILES lsan.supp DESTINATION ${CMAKE_INSTALL_DATADIR}/lib739kv COMPONENT lib739kv)
install(DIRECTORY ${PROJECT_SOURCE_DIR}/proto/kv739 DESTINATION ${CMAKE_INSTALL_INCLUDEDIR}
  COMPONENT lib739kv FILES_MATCHING PATTERN *.proto)
install(DIRECTORY examples DESTINATION ${CMAKE_INSTALL_DATADIR}/doc/lib739kv-dev
  COMPONENT lib739kv)
install(EXPORT kv739Targets NAMESPACE kv739:: DESTINATION ${KV739_PACKAGE_DIR}
  COMPONENT lib739kv)

if(KV739_CLIENT_ONLY)
  return()
endif()

# ---- examples, built with every build so that they stay right ----

add_executable(example_c examples/example.c)
add_executable(example_cc examples/example.cc)
target_link_libraries(example_c PRIVATE 739kv)
target_link_libraries(example_cc PRIVATE 739kv)

# ---- the kv739 command ----
add_subdirectory(admin)
add_subdirectory(backup)
add_subdirectory(recovery)
add_subdirectory(command)
add_subdirectory(command/backup/program)
add_subdirectory(python)
