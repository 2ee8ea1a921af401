using System.Buffers;
using Google.Protobuf;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.Host;
using Kapell.Etcd.Replica.Machine;
using Kapell.Etcd.Rpc;
using Kapell.Raft;
using Kapell.Transport;

namespace Kapell.Etcd.Server.Peers;

/// <summary>Decodes the messages on incoming peer streams and dispatches them.</summary>
internal sealed class PeerReceiver(ReplicaHost host, PeerTransport transport, LeaderCalls calls)
{
    /// <summary>Dispatches all complete messages. Returns false if the replica's inbox is full and the rest must wait.</summary>
    /// <exception cref="InvalidDataException">A frame is invalid, or the sender may not send this message.</exception>
    public bool TakeAll(ref ReadOnlySequence<byte> buffer, MemberId from)
    {
        bool batch = WorkBatch.TryBegin();
        try
        {
            while (!host.IsFull)
            {
                if (!PeerFrame.TryRead(ref buffer, out Message? message, out IMessage? other))
                {
                    return true;
                }

                if (message is not null)
                {
                    Take(message, from);
                }
                else if (other is LeasesRenewal request)
                {
                    if (request.Ids.Count > ForwardedRenewals.Most)
                    {
                        throw new InvalidDataException($"a request for {request.Ids.Count} leases");
                    }

                    // Not awaited: if this fails, the follower retries over HTTP and gets the error there.
                    _ = AnswerAsync(request, from);
                }
                else
                {
                    calls.Answered(from, (LeasesRenewed)other!);
                }
            }

            return false;
        }
        finally
        {
            if (batch)
            {
                WorkBatch.End();
            }
        }
    }

    internal static bool IsCommand(ProposedEntry entry)
    {
        try
        {
            return entry.Kind == EntryKind.ConfChange ? ConfChange.TryDecode(entry.Data, out _)
                : Command.Decode(entry.Data.Span).Request is not null;
        }
        catch (InvalidDataException)
        {
            return false;
        }
    }

    private void Take(Message message, MemberId from)
    {
        if (message.From != from)
        {
            throw new InvalidDataException($"a message in the name of {message.From}");
        }

        if (message is ForwardedProposal proposal && !proposal.Entries.All(IsCommand))
        {
            // An undecodable entry in the log would stop every member that applies it, on every start.
            throw new InvalidDataException("a proposal that is not a valid command");
        }

        host.Received(message);
    }

    private async Task AnswerAsync(LeasesRenewal request, MemberId from)
    {
        (EtcdError? error, LeasesRenewed? reply) = await calls.RenewHereAsync(request, CancellationToken.None);
        reply ??= new LeasesRenewed { Error = error!.Text };
        reply.Number = request.Number;
        transport.Answer(from, reply);
    }
}
