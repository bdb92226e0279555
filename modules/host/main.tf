locals {
  # cloud-init sets the mode of a file after writing it, so the folder must protect the invitation.
  dir = "/root/gossip-host"

  # The number keeps files apart whose URLs end in the same name.
  downloads = [for i, url in keys(var.downloads) : {
    url  = url
    sum  = lower(var.downloads[url])
    file = "${local.dir}/${i + 1}-${basename(split("?", url)[0])}"
  }]
  packages = concat(var.packages, local.downloads[*].file)

  # With -no-wait, the agent installs the release, and repeats that if the registry is down.
  inits = { for name, options in var.services : name => tolist(concat(
    ["gossip", "service", "init", name, "-no-wait"],
    [for option, value in options : "-${replace(option, "_", "-")}=${value}" if value != null],
  )) }

  # A list repeats its option.
  balancer_flags = { for name, options in var.balancers : name => flatten([for option, values in options :
    [for value in flatten([values]) : "-${replace(option, "_", "-")}=${value}"] if option != "type" && values != null
  ]) }

  steps = concat(
    [for d in local.downloads : ["download", d.url, d.sum, d.file]],
    length(local.packages) > 0 ? [concat(["install_packages"], local.packages)] : [],
    # env runs the program, also if a function of the script has its name.
    [for command in var.commands : concat(["env", "--"], command)],
    [concat(
      ["gossip", "join", "-no-wait"],
      [for option, value in var.join : "-${option}=${value}" if value != null],
      ["@${coalesce(var.invitation_file, "${local.dir}/invitation")}"],
    )],
    concat([], [for name, init in local.inits : contains(keys(var.key_commands), name) ? [
      concat(["fetch_key"], var.key_commands[name]),
      concat(["with_key"], init, ["-key-file=-"]),
    ] : [init]]...),
    # init needs a working instance, which a new cluster has only after its first deploy. A new
    # HAProxy has no clients that a restart would disturb.
    [for name, b in var.balancers : concat(
      ["retry", tostring(var.balancer_timeout), "gossip-lbsync", "init", b.type, "-service=${name}"],
      local.balancer_flags[name],
      b.type == "haproxy" ? ["-restart"] : [],
    )],
  )

  script = templatefile("${path.module}/setup.sh.tftpl", {
    dir = local.dir
    # Only then does the script have the functions for keys: changed user data can replace hosts.
    fetches_keys = length(var.key_commands) > 0
    steps = [for words in local.steps : join(" ", [for word in words :
      can(regex("^[\\w@%+=:,./-]+$", word)) ? word : "'${replace(word, "'", "'\\''")}'"
    ])]
  })

  # In base64, any text survives YAML.
  files = [for path, file in var.files : {
    path        = path
    permissions = format("%04s", try(coalesce(file.mode), "0644"))
    encoding    = "b64"
    content     = base64encode(file.content)
  }]

  # cloud-init continues after a failed module or command, and reports only the last command. So all
  # steps are in one script.
  cloud_init = "#cloud-config\n${yamlencode({
    write_files = concat(
      local.files,
      [for text in compact([var.invitation]) : { path = "${local.dir}/invitation", permissions = "0600", content = text }],
      # Last, because cloud-init stops at the first file that it cannot write. Then nothing runs.
      [{ path = "${local.dir}/setup", permissions = "0600", encoding = "b64", content = base64encode(local.script) }],
    )
    runcmd = [["sh", "${local.dir}/setup"]]
  })}"
}
