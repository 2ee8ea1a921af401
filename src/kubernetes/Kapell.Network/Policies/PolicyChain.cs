using System.Security.Cryptography;
using System.Text;

namespace Kapell.Network.Policies;

/// <summary>The rules for one direction of all pods that have the same policies and named ports.</summary>
/// <param name="namedPorts">The pods' container ports by name.</param>
internal sealed class PolicyChain(bool isIncoming, ILookup<string, long> namedPorts)
{
    public bool IsIncoming => isIncoming;

    public ILookup<string, long> NamedPorts => namedPorts;

    public List<string> Addresses { get; } = [];

    /// <summary>The lines that allow traffic. The chain drops the rest.</summary>
    public SortedSet<string> Rules { get; } = new(StringComparer.Ordinal);

    /// <summary>
    /// Names a chain or set by its content, so that identical ones are shared. With 96 bits, no namespace can forge another's name.
    /// </summary>
    public static string NameOf(string prefix, string content) =>
        $"{prefix}_{Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(content)))[..24]}";
}
