namespace Kapell.Node.Runtime;

/// <summary>The user's settings for the container runtime of a real node.</summary>
internal sealed record RuntimeSettings
{
    /// <summary>The name of a registry that stands for all.</summary>
    public const string AnyRegistry = "*";

    /// <summary>The flag because of which no registry is asked; null if images are pulled.</summary>
    public string? NoPullsBy { get; init; }

    /// <summary>The mirrors of each registry, in the order in which they are tried.</summary>
    public IReadOnlyList<(string Registry, Uri Url)> Mirrors { get; init; } = [];

    /// <summary>Files with CA certificates, for registries and mirrors.</summary>
    public IReadOnlyList<(string Host, string File)> Authorities { get; init; } = [];

    public IReadOnlyList<string> PlainHttp { get; init; } = [];

    /// <summary>The registries and mirrors whose certificates are not verified.</summary>
    public IReadOnlyList<string> Unverified { get; init; } = [];

    /// <summary>Docker's <c>config.json</c>; empty for the kubelet's default.</summary>
    public string AuthFile { get; init; } = "";

    /// <summary>Runtime handlers besides runc. One without a program is a shim of its own.</summary>
    public IReadOnlyList<(string Name, string Type, string? Program)> Runtimes { get; init; } = [];

    public string DefaultRuntime { get; init; } = "runc";

    public IReadOnlyList<ContainerdSetting> Containerd { get; init; } = [];

    public bool SeLinux { get; init; }

    /// <summary>How long pods may take to end when the machine shuts down; zero leaves them to systemd.</summary>
    public TimeSpan ShutdownGrace { get; init; }

    /// <summary>False if the user installs another CNI.</summary>
    public bool HasOwnNetwork { get; init; } = true;

    /// <summary>The cluster's ranges, which no proxy reaches.</summary>
    public IReadOnlyList<string> ClusterRanges { get; init; } = [];

    /// <summary>True if the user has said how to reach a registry, so that a plain request says nothing about it.</summary>
    public bool Configures(string registry) => Mirrors.Select(static m => m.Registry).Concat(Authorities.Select(static a => a.Host))
        .Concat(PlainHttp).Concat(Unverified).Any(r => r == registry || r == AnyRegistry);
}
