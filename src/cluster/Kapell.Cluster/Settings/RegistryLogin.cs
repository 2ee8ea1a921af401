using Kapell.Kubelet.Runtime;

namespace Kapell.Cluster.Settings;

/// <summary>The credentials for one registry, from Docker's <c>config.json</c>.</summary>
internal sealed class RegistryLogin
{
    public required string User { get; init; }

    public required string Password { get; init; }

    public required string IdentityToken { get; init; }

    /// <returns>Null if the file has none for the host.</returns>
    /// <exception cref="FormatException">The file is unreadable, or has no credentials at all.</exception>
    public static RegistryLogin? Find(string file, string host) => DockerConfig.Read(file) is { IsEmpty: false } keyring
        ? keyring.Lookup(host, "") is [var first, ..]
            ? new RegistryLogin { User = first.Username, Password = first.Password, IdentityToken = first.IdentityToken } : null
        : throw new FormatException($"{file} holds no credentials. Those of a helper program (credsStore, credHelpers) are not read: "
            + "write a file of its own with docker --config FOLDER login");
}
