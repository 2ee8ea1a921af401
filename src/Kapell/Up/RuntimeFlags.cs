using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text.RegularExpressions;
using Kapell.Base;
using Kapell.Cli.Settings;
using Kapell.Cluster.Settings;
using Kapell.Machinery;
using Kapell.Node.Runtime;

namespace Kapell.Cli.Up;

/// <summary>The flags for a node's registries and container runtime.</summary>
internal sealed partial class RuntimeFlags
{
    private const string RuncShim = "io.containerd.runc.v2";
    private readonly SettingFlags _all;
    private readonly FlagValue<IReadOnlyList<string>> _mirrors, _authorities, _plain, _unverified, _runtimes;
    private readonly FlagValue<string> _auth, _default;
    private readonly FlagValue<bool> _pulls, _seLinux;
    private readonly FlagValue<TimeSpan> _grace;

    public RuntimeFlags(SettingFlags all)
    {
        FlagSet flags = (_all = all).Set;
        flags.Group("Registries");
        _pulls = flags.Bool("pull-images", true,
            "False takes images only from the folder of --images. Unlike with --offline, pods still reach the network and its DNS.");
        _mirrors = flags.List("registry-mirror", [], "REGISTRY=URL: a mirror that is asked first; * is every registry.");
        _authorities = flags.List("registry-ca", [], "HOST=FILE: a CA to trust for a registry or mirror; * is every host.");
        _plain = flags.List("plain-http-registry", [], "HOST:PORT of a registry without TLS.");
        _unverified = flags.List("insecure-registry", [], "HOST:PORT of a registry or mirror whose certificate is not verified.");
        _auth = flags.String("registry-auth", "",
            "Docker's config.json with credentials for the pulls of all pods. Default: root's ~/.docker/config.json, except for mirrors.");
        flags.Group("Container runtime");
        _runtimes = flags.List("runtime", [],
            "More handlers for RuntimeClasses: nvidia, runsc, kata, crun; or NAME=PROGRAM, or NAME=io.containerd.SHIM.v2.");
        _default = flags.String("default-runtime", "runc", "The handler of pods without a RuntimeClass.");
        all.Repeated("containerd-setting", "KEY=VALUE of containerd's config.toml (version 2); cri. is short for the CRI plugin's table.");
        _seLinux = flags.Bool("selinux", false, "Confine containers with SELinux. Needs the policy of the package container-selinux.");
        _grace = flags.Duration("shutdown-grace", TimeSpan.FromSeconds(20),
            "Under systemd: how long pods may take to end when the machine shuts down; 0 leaves them to systemd.");
    }

    /// <exception cref="FlagException">A value is invalid, or names what this machine lacks.</exception>
    public RuntimeSettings Read(bool isOffline)
    {
        RuntimeSettings settings = new()
        {
            NoPullsBy = isOffline ? "--offline" : _pulls.Value ? null : "--pull-images=false",
            Mirrors = [.. _mirrors.Value.Select(Mirror)],
            Authorities = [.. _authorities.Value.Select(Authority)],
            PlainHttp = [.. _plain.Value.Select(static h => Host("plain-http-registry", h, mayBeAny: false))],
            Unverified = [.. _unverified.Value.Select(static h => Host("insecure-registry", h, mayBeAny: false))],
            AuthFile = _auth.Value,
            Runtimes = [.. _runtimes.Value.Select(Runtime)],
            DefaultRuntime = _default.Value,
            Containerd = [.. _all.Items("containerd-setting").Select(ContainerdSetting.Parse)],
            SeLinux = _seLinux.Value,
            ShutdownGrace = _grace.Value,
        };
        Require(_default.Value == "runc" || settings.Runtimes.Any(r => r.Name == _default.Value),
            $"--default-runtime {_default.Value}: add it with --runtime");
        Require(!_seLinux.Value || File.Exists("/sys/fs/selinux/enforce"), "--selinux: this machine runs without SELinux");
        Require(_grace.Value >= TimeSpan.Zero && _grace.Value.TotalHours <= 24, "--shutdown-grace must be from 0s to 24h");
        try
        {
            _ = _auth.Value.Length > 0 ? RegistryLogin.Find(_auth.Value, "docker.io") : null;
            return settings;
        }
        catch (FormatException e)
        {
            throw new FlagException("--registry-auth: " + e.Message);
        }
    }

    private static void Require(bool holds, string refusal)
    {
        if (!holds)
        {
            throw new FlagException(refusal);
        }
    }

    private static string Host(string flag, string host, bool mayBeAny = true) =>
        (mayBeAny && host == RuntimeSettings.AnyRegistry) || HostAndPort().IsMatch(host)
            ? host is "index.docker.io" or "registry-1.docker.io" ? "docker.io" : host
            : throw new FlagException($"--{flag}: \"{host}\" is not a host, such as docker.io or registry.example.org:5000");

    private static (string Registry, Uri Url) Mirror(string text) => text.Split('=', 2) is [var registry, var address]
        && Uri.TryCreate(address, UriKind.Absolute, out Uri? url) && url is { Scheme: "http" or "https", Query: "", Fragment: "" }
        ? url.UserInfo.Length == 0 ? (Host("registry-mirror", registry), url)
            : throw new FlagException(
                $"--registry-mirror {registry}: every user can read the settings; put the password into --registry-auth")
        : throw new FlagException("--registry-mirror: write each like docker.io=https://mirror.example.org");

    private static (string Host, string File) Authority(string text)
    {
        if (text.Split('=', 2) is not [var host, { Length: > 0 } file])
        {
            throw new FlagException($"--registry-ca \"{text}\": write it like registry.example.org=/etc/kapell/ca.crt");
        }

        try
        {
            X509Certificate2Collection found = [];
            found.ImportFromPemFile(file);
            Require(found.Count > 0, $"--registry-ca: {file} holds no certificate in PEM");
            return (Host("registry-ca", host), file);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException or CryptographicException)
        {
            throw new FlagException($"--registry-ca: {file}: {e.Message}");
        }
    }

    private static (string Name, string Type, string? Program) Runtime(string text)
    {
        string[] halves = text.Split('=', 2);
        string name = halves[0], runs = halves.ElementAtOrDefault(1) ?? name switch
        {
            "nvidia" => "nvidia-container-runtime",
            "runsc" or "gvisor" => "io.containerd.runsc.v1",
            "kata" => "io.containerd.kata.v2",
            _ => name,
        };
        Require(Names.IsDns1123Label(name).Count == 0, $"--runtime \"{name}\": a handler has lower case letters, digits and dashes");
        string? shim = runs.Split('.') is ["io", "containerd", var kind, var version] ? $"containerd-shim-{kind}-{version}" : null;
        string? found = Path.IsPathRooted(runs) ? File.Exists(runs) ? runs : null
            : HostProcess.Find(shim ?? runs, shim is null ? ["/usr/local/nvidia/toolkit"] : []);
        Require(found is not null, $"--runtime {name}: this machine has no program {shim ?? runs}; install it first");
        return shim is null ? (name, RuncShim, found) : (name, runs, null);
    }

    [GeneratedRegex(@"^[A-Za-z0-9][A-Za-z0-9.-]{0,252}(:\d{1,5})?\z")]
    private static partial Regex HostAndPort();
}
