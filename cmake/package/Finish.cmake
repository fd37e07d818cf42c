# CPack runs this on the folders that become packages: copyright and changelogs,
# and manual pages, compressed as Debian wants them.
file(READ ${CMAKE_CURRENT_LIST_DIR}/../../LICENSE licence)
string(REGEX REPLACE "^[^\n]*\n\nCopyright [^\n]*\n\n" "" licence "${licence}")
string(STRIP "${licence}" licence)
string(REPLACE "\n\n" "\n.\n" licence "${licence}")
string(REPLACE "\n" "\n " licence "${licence}")
execute_process(COMMAND date -R OUTPUT_VARIABLE date OUTPUT_STRIP_TRAILING_WHITESPACE)

foreach(component ${CPACK_COMPONENTS_ALL})
  string(TOUPPER ${component} upper)
  set(name ${CPACK_DEBIAN_${upper}_PACKAGE_NAME})
  set(top ${CPACK_TEMPORARY_INSTALL_DIRECTORY}/${component})
  set(doc ${top}/usr/share/doc/${name})
  file(WRITE ${doc}/copyright "Format: https://www.debian.org/doc/packaging-manuals/copyright-format/1.0/
Upstream-Name: kv739

Files: *
Copyright: 2026 The kv739 authors
License: Expat

License: Expat
 ${licence}
")
  if(name STREQUAL kv739)
    file(READ ${CMAKE_CURRENT_LIST_DIR}/BSD-3-clause.txt bsd)
    file(APPEND ${doc}/copyright "
Files: usr/bin/kv739
Copyright: 2026 The kv739 authors; The gRPC Authors; The Abseil Authors; Google Inc.
License: Expat and Apache-2.0 and BSD-3-clause
Comment: The program contains gRPC and abseil (Apache-2.0), and protobuf and upb (BSD-3-clause).

License: Apache-2.0
 See /usr/share/common-licenses/Apache-2.0.

License: BSD-3-clause
${bsd}")
  endif()
  if(EXISTS ${top}/usr/bin/kv739d OR EXISTS ${top}/usr/sbin/kv739d)
    file(APPEND ${doc}/copyright "
Files: usr/*bin/kv739d
Copyright: 2026 The kv739 authors; Lua.org, PUC-Rio; Mark Pulford; Mike Pall
License: Expat
Comment: The program contains Lua, Lua CJSON and Lua BitOp.
")
  endif()
  file(WRITE ${doc}/changelog.Debian "kv739 (${CPACK_PACKAGE_VERSION}-${CPACK_DEBIAN_PACKAGE_RELEASE}) ${CPACK_KV739_CODENAME}; urgency=medium

  * What is new for users is in changelog.gz.

 -- ${CPACK_PACKAGE_CONTACT}  ${date}

kv739 (0.1.0-1) bookworm; urgency=medium

  * The first release.

 -- ${CPACK_PACKAGE_CONTACT}  Sun, 22 Nov 2026 09:23:53 +0000
")
  file(COPY_FILE ${CMAKE_CURRENT_LIST_DIR}/../../CHANGELOG.md ${doc}/changelog)
  file(GLOB_RECURSE pages ${top}/usr/share/man/*)
  execute_process(COMMAND gzip -9nf ${doc}/changelog ${doc}/changelog.Debian ${pages}
    COMMAND_ERROR_IS_FATAL ANY)
  if(EXISTS ${top}/usr/share/man/man8/kv739d.8.gz)
    file(CREATE_LINK kv739d.8.gz ${top}/usr/share/man/man8/distributed_keyvaluestore.8.gz SYMBOLIC)
  endif()
  file(GLOB_RECURSE files ${top}/*)
  foreach(file ${files})
    if(NOT file MATCHES "/bin/|/libexec/|\\.so" AND NOT IS_SYMLINK ${file})
      file(CHMOD ${file} PERMISSIONS OWNER_READ OWNER_WRITE GROUP_READ WORLD_READ)
    endif()
  endforeach()
endforeach()
