using System.Net;
using Kapell.Base;

namespace Kapell.Network.Proxy;

/// <summary>Access to the node's nftables ruleset and conntrack table.</summary>
internal interface IRuleset
{
    /// <summary>Applies nft commands as one atomic transaction.</summary>
    /// <exception cref="RulesetException">The commands were refused.</exception>
    Task ApplyAsync(string commands, CancellationToken cancellation);

    /// <summary>Checks whether the kernel would accept the commands, without applying them.</summary>
    Task<bool> IsAcceptedAsync(string commands, CancellationToken cancellation);

    /// <summary>Lists a table's chains and rules, without counters and set elements. Empty if the table does not exist.</summary>
    /// <exception cref="RulesetException">The rules cannot be read.</exception>
    Task<string> ReadAsync(string family, string table, CancellationToken cancellation);

    /// <summary>
    /// Enables <c>route_localnet</c> on the interface, so that localhost:NODEPORT reaches pods. Apply the rules first: they block pods from
    /// the node's loopback addresses.
    /// </summary>
    Task OpenLoopbackAsync(string podInterface, CancellationToken cancellation);

    /// <summary>
    /// Deletes the conntrack entries of UDP flows to a service address, which would otherwise keep going to a removed endpoint.
    /// </summary>
    Task ForgetUdpAsync(string address, int port, CancellationToken cancellation);

    /// <summary>
    /// Deletes the conntrack entries of unanswered UDP flows from a range. A flow that began while the rules were missing is not
    /// masqueraded, and stays so for as long as its pod keeps sending.
    /// </summary>
    Task ForgetUnansweredUdpAsync(IPNetwork sources, CancellationToken cancellation);

    /// <inheritdoc cref="MidstreamFlows"/>
    /// <param name="isOwn">Picks the connections by one of their two addresses.</param>
    Task ForgetMidstreamTcpAsync(Func<IPAddress, bool> isOwn, CancellationToken cancellation);

    /// <summary>Lists the original destinations of the UDP flows in the conntrack table.</summary>
    Task<IReadOnlySet<(string Address, int Port)>> ListUdpAsync(IEnumerable<IpFamily> families, CancellationToken cancellation);
}

/// <summary>Thrown when the kernel or a network tool such as nft refuses a change, or the tool is not installed.</summary>
internal sealed class RulesetException(string message) : Exception(message), IExpectedFailure;
