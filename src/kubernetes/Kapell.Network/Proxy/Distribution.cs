namespace Kapell.Network.Proxy;

/// <summary>The package manager of the machine's Linux distribution, for installation hints.</summary>
/// <param name="Install">The install command, without package names.</param>
/// <param name="Names">Maps Debian package names to this distribution's, where they differ.</param>
internal sealed record Distribution(string Install, IReadOnlyDictionary<string, string> Names)
{
    private const string AptGet = "apt-get install -y --no-install-recommends";

    private static readonly Distribution Debian = new(AptGet, new Dictionary<string, string>());

    private static readonly Distribution Fedora = new("dnf install -y", new Dictionary<string, string>
    {
        ["iptables"] = "iptables-nft", ["mount"] = "util-linux", ["iproute2"] = "iproute", ["conntrack"] = "conntrack-tools",
    });

    private static readonly Distribution Suse = new("zypper install -y", new Dictionary<string, string>
    {
        ["containernetworking-plugins"] = "cni-plugins", ["mount"] = "util-linux", ["conntrack"] = "conntrack-tools",
    });

    private static readonly Distribution Arch = new("pacman -S --needed", new Dictionary<string, string>
    {
        ["containernetworking-plugins"] = "cni-plugins", ["iptables"] = "iptables-nft", ["mount"] = "util-linux",
        ["conntrack"] = "conntrack-tools", ["kubernetes-client"] = "kubectl",
    });

    public static Distribution Own { get; } = Of(File.Exists("/etc/os-release") ? File.ReadAllText("/etc/os-release") : "");

    public bool IsOfDebian => Install == AptGet;

    /// <param name="release">The content of <c>/etc/os-release</c>: ID names the distribution, ID_LIKE those that it descends from.</param>
    public static Distribution Of(string release)
    {
        string[] ids = [.. release.Split('\n')
            .Where(static l => l.StartsWith("ID=", StringComparison.Ordinal) || l.StartsWith("ID_LIKE=", StringComparison.Ordinal))
            .SelectMany(static l => l[(l.IndexOf('=', StringComparison.Ordinal) + 1)..].Trim('"', '\'', '\r').Split(' '))];
        return ids.Any(static i => i is "fedora" or "rhel") ? Fedora
            : ids.Any(static i => i is "suse" || i.StartsWith("opensuse", StringComparison.Ordinal)) ? Suse
            : ids.Contains("arch") ? Arch : Debian;
    }

    /// <summary>Returns the command that installs these packages, which are given by their Debian names.</summary>
    public string CommandFor(IEnumerable<string> packages) =>
        $"{Install} {string.Join(' ', packages.Select(p => Names.GetValueOrDefault(p, p)))}";
}
