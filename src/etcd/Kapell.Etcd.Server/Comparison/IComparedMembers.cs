using Kapell.Etcd.Protocol;

namespace Kapell.Etcd.Server.Comparison;

/// <summary>The members that <see cref="MemberComparison"/> compares, and how to ask them.</summary>
internal interface IComparedMembers
{
    ulong Self { get; }

    /// <summary>The number of members including learners; a majority of them decides which content is correct.</summary>
    int Count { get; }

    CompareAnswer Own(CompareRequest request);

    /// <summary>
    /// Sends the request to the other members and returns the responses that arrive in time. May wait for a lagging member.
    /// </summary>
    Task<IReadOnlyDictionary<ulong, CompareAnswer>> OthersAsync(CompareRequest request, CancellationToken cancellation);
}
