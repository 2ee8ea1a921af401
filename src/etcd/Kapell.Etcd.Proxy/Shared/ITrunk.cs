using Google.Protobuf;

namespace Kapell.Etcd.Proxy.Shared;

/// <summary>
/// The state machine that multiplexes many clients onto one stream to a member. It does no I/O: it consumes client requests and member
/// responses, and queues messages for either side. Not thread-safe.
/// </summary>
/// <typeparam name="TBranch">One client's stream.</typeparam>
internal interface ITrunk<TBranch>
    where TBranch : Branch
{
    /// <summary>Handles a client's request.</summary>
    /// <exception cref="InvalidProtocolBufferException">The bytes are not a valid request.</exception>
    void Take(TBranch branch, byte[] request);

    /// <summary>Called when a client has half-closed its stream; it still receives responses.</summary>
    void AskedAll(TBranch branch);

    /// <summary>Called when a queued request is sent to the member; nothing can be merged into it afterwards.</summary>
    void Sends(IMessage request);

    /// <summary>Handles a response from the member.</summary>
    /// <exception cref="InvalidDataException">The response matches no request.</exception>
    void Received(byte[] response);

    /// <summary>Called when a client has disconnected.</summary>
    void Leave(TBranch branch);
}
