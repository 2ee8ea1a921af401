using System.Net;
using System.Security.Cryptography;
using System.Text;

namespace Kapell.Hosting;

/// <summary>A router's credential for a cluster's applications.</summary>
/// <param name="NamesVisitor">False for a pod of an earlier release, which wants the manager's token and takes no address.</param>
internal sealed record RouterPass(string Token, bool NamesVisitor)
{
    /// <summary>Derives a pass that opens nothing but the applications. The manager's token can also invite nodes.</summary>
    public static RouterPass Of(string managerToken) =>
        new(Convert.ToHexStringLower(HMACSHA256.HashData(Encoding.UTF8.GetBytes(managerToken), "applications"u8)), NamesVisitor: true);

    /// <summary>Returns the first line of a connection to the pod.</summary>
    /// <param name="application">See <see cref="Destination.Application"/>.</param>
    public string LineFor(string application, IPEndPoint visitor) =>
        NamesVisitor ? $"{Token} {application} {visitor}" : $"{Token} {application}";

    public override string ToString() => nameof(RouterPass);
}
