name: Bug report
description: Report a wrong result, a crash or a performance problem.
body:
  - type: markdown
    attributes:
      value: >-
        Report vulnerabilities privately, on the **Security** tab.
        Remove join tokens, passwords, private keys and confidential names from what you paste.
  - type: textarea
    id: problem
    attributes:
      label: Problem
      description: What did you run, what did you expect, and what happened instead?
    validations:
      required: true
  - type: textarea
    id: doctor
    attributes:
      label: Output of quorlet doctor
      description: >-
        Run `quorlet doctor` on a member's host, or pass `--endpoints`. If the member does not start,
        run `quorlet doctor --data-dir DIR`. Write "none" if there is no cluster to check.
      render: text
    validations:
      required: true
  - type: textarea
    id: environment
    attributes:
      label: Environment
      description: >-
        Give the output of `quorlet --version`, the versions of Node and the operating system,
        how you installed Quorlet, the members' flags, and the client that you use.
    validations:
      required: true
  - type: textarea
    id: logs
    attributes:
      label: Logs
      description: Paste the members' logs from the time of the problem. With systemd, use `journalctl -u quorlet`.
      render: text
