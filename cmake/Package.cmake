# Debian packages: ./run package. Each takes one component of what is installed.
# Scripts of kv739-server are in cmake/package; Finish.cmake does what Debian
# wants of the files.
set(package ${PROJECT_SOURCE_DIR}/cmake/package)
cmake_host_system_information(RESULT system QUERY DISTRIB_INFO)
# Debian 12's tools expect units in /lib, and later ones forbid that alias.
set(units /usr/lib/systemd/system)
if(system_VERSION_CODENAME STREQUAL bookworm)
  set(units /lib/systemd/system)
endif()
install(FILES ${PROJECT_SOURCE_DIR}/config/kv739d.service DESTINATION ${units})
install(FILES ${package}/kv739d.yaml DESTINATION /etc/kv739)
install(FILES ${PROJECT_SOURCE_DIR}/config/kv739-backup@.service
  ${PROJECT_SOURCE_DIR}/config/kv739-standby.service DESTINATION ${units} COMPONENT kv739)

# Every build is newer than the one of an older commit.
execute_process(COMMAND git -C ${PROJECT_SOURCE_DIR} log -1 --date=format:%Y%m%d%H%M%S
    --format=+git%cd.%h --abbrev=8
  OUTPUT_VARIABLE revision OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_QUIET)

set(CMAKE_SKIP_INSTALL_ALL_DEPENDENCY ON)  # ./run has built it
set(CPACK_GENERATOR DEB)
set(CPACK_PACKAGE_NAME kv739)
set(CPACK_PACKAGE_VERSION ${PROJECT_VERSION}${revision})
set(CPACK_PACKAGE_CONTACT "The kv739 authors <maintainers@kv739.example>")
set(CPACK_COMPONENTS_ALL lib739kv1 lib739kv python3-kv739 kv739 kv739-server)
set(CPACK_DEB_COMPONENT_INSTALL ON)
set(CPACK_COMPONENTS_GROUPING ONE_PER_GROUP)
set(CPACK_SET_DESTDIR ON)  # there are files in /etc and /lib
set(CPACK_STRIP_FILES ON)
set(CPACK_KV739_PRODUCTION_CHECK ${KV739_PRODUCTION_CHECK})
set(CPACK_PRE_BUILD_SCRIPTS ${package}/Check.cmake ${package}/Finish.cmake)
set(CPACK_INSTALL_DEFAULT_DIRECTORY_PERMISSIONS OWNER_READ OWNER_WRITE OWNER_EXECUTE
  GROUP_READ GROUP_EXECUTE WORLD_READ WORLD_EXECUTE)

set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
# The packages of a commit for a later system are an upgrade.
set(CPACK_DEBIAN_PACKAGE_RELEASE 1+${system_ID}${system_VERSION_ID})
set(CPACK_KV739_CODENAME ${system_VERSION_CODENAME})
set(CPACK_DEBIAN_PACKAGE_HOMEPAGE "https://kv739.example/")
set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS_PRIVATE_DIRS ${PROJECT_BINARY_DIR}/client)
set(CPACK_DEBIAN_PACKAGE_CONTROL_STRICT_PERMISSION ON)
set(version ${CPACK_PACKAGE_VERSION}-${CPACK_DEBIAN_PACKAGE_RELEASE})

# kv739_deb(COMPONENT package section "first line" "text" [depends])
function(kv739_deb component name section summary text)
  string(TOUPPER ${component} upper)
  set(CPACK_DEBIAN_${upper}_PACKAGE_NAME ${name} PARENT_SCOPE)
  set(CPACK_DEBIAN_${upper}_PACKAGE_SECTION ${section} PARENT_SCOPE)
  set(CPACK_DEBIAN_${upper}_DESCRIPTION "${summary}\n${text}" PARENT_SCOPE)
  set(CPACK_DEBIAN_${upper}_PACKAGE_DEPENDS "${ARGN}" PARENT_SCOPE)
endfunction()
set(about "kv739 is a sharded key-value store. Keys are spread over Raft groups: every
acknowledged write is on the disks of a majority, and reads are linearizable.")

kv739_deb(lib739kv1 lib739kv1 libs "client library of the kv739 key-value store"
  "${about}\n.\nThis is the library that programs in C and C++ are linked with.")
# A program that is built against this release may call its new functions.
file(WRITE ${PROJECT_BINARY_DIR}/shlibs "lib739kv 1 lib739kv1 (>= ${PROJECT_VERSION})\n")
set(CPACK_DEBIAN_LIB739KV1_PACKAGE_CONTROL_EXTRA ${PROJECT_BINARY_DIR}/shlibs)
# It has no scripts, and CPack would make its ldconfig trigger executable.
set(CPACK_DEBIAN_LIB739KV1_PACKAGE_CONTROL_STRICT_PERMISSION OFF)
kv739_deb(lib739kv lib739kv-dev libdevel "client library of the kv739 key-value store (development)"
  "${about}\n.\nHeaders, files for pkg-config and CMake, the gRPC protocol and examples."
  "lib739kv1 (= ${version})")
kv739_deb(python3-kv739 python3-kv739 python "client of the kv739 key-value store (Python 3)"
  "${about}\n.\nA module on the client library, with threads and with asyncio."
  "python3:any, lib739kv1 (>= ${version})")
set(CPACK_DEBIAN_PYTHON3-KV739_PACKAGE_ARCHITECTURE all)
set(CPACK_DEBIAN_PYTHON3-KV739_PACKAGE_CONTROL_EXTRA ${package}/python/prerm)
kv739_deb(kv739 kv739 database "command line client of the kv739 key-value store"
  "${about}\n.\nThe command kv739 reads and writes keys and looks after a cluster.
It also makes and restores backups, and has a service for continuous backup."
  "adduser, lib739kv1 (>= ${version})")
set(CPACK_DEBIAN_KV739_PACKAGE_RECOMMENDS ca-certificates)  # for S3
set(CPACK_DEBIAN_KV739_PACKAGE_CONTROL_EXTRA ${package}/command/postinst ${package}/command/prerm)
kv739_deb(kv739-server kv739-server database "sharded key-value server with Raft groups"
  "${about}\n.\nThe server kv739d and its service. Name the servers of the cluster in
/etc/kv739/cluster.conf, put its cluster.pem beside that file, and start it."
  adduser)
set(CPACK_DEBIAN_KV739-SERVER_PACKAGE_RECOMMENDS kv739)
set(CPACK_DEBIAN_KV739-SERVER_PACKAGE_CONTROL_EXTRA
  ${package}/postinst ${package}/prerm ${package}/postrm ${package}/conffiles)
include(CPack)
