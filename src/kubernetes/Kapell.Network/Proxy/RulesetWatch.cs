using System.Buffers.Binary;
using System.Net.Sockets;
using System.Text;
using Microsoft.Extensions.Logging;

namespace Kapell.Network.Proxy;

/// <summary>A notification that some program changed the nftables ruleset.</summary>
/// <param name="Table">The changed table. Empty if notifications were lost, so that any table may have changed.</param>
/// <param name="IsGone">True if the whole table was deleted.</param>
internal readonly record struct RulesetChange(string Table, bool IsGone)
{
    public bool MayHaveRemoved(string table) => Table.Length == 0 || (IsGone && Table == table);
}

/// <summary>Subscribes to nftables change notifications (netlink group NFNLGRP_NFTABLES), which avoids frequent polling.</summary>
internal sealed class RulesetWatch(ILogger log)
{
    private const uint NfTablesGroup = 1 << 6;
    private const int NfTables = 10, DeleteTable = 2, NewGeneration = 15; // enum nf_tables_msg_types
    private const int HeaderBytes = 16, FamilyBytes = 4, AttributeBytes = 4;
    private const ushort NameOfTable = 1; // NFTA_TABLE_NAME, and NFTA_*_TABLE of all other messages

    /// <summary>
    /// Reports changes until <paramref name="stopping"/> is cancelled. If the netlink socket fails, the error is logged, and callers rely
    /// on their periodic checks.
    /// </summary>
    public async Task RunAsync(Action<RulesetChange> heard, CancellationToken stopping)
    {
        byte[] buffer = new byte[64 << 10];
        try
        {
            using Socket socket = NetfilterSocket.Open(NfTablesGroup);
            while (true)
            {
                int length;
                try
                {
                    length = await socket.ReceiveAsync(buffer, SocketFlags.None, stopping);
                }
                catch (SocketException e) when (e.SocketErrorCode == SocketError.NoBufferSpaceAvailable)
                {
                    heard(new RulesetChange("", IsGone: true));
                    continue;
                }

                foreach (RulesetChange change in Read(buffer.AsSpan(0, length)))
                {
                    heard(change);
                }
            }
        }
        catch (SocketException e)
        {
            Log.WatchFailed(log, e.Message);
            await new TaskCompletionSource().Task.WaitAsync(stopping);
        }
    }

    /// <summary>Parses netlink messages into distinct changes.</summary>
    internal static IReadOnlyCollection<RulesetChange> Read(ReadOnlySpan<byte> messages)
    {
        HashSet<RulesetChange> changes = [];
        while (messages.Length >= HeaderBytes + FamilyBytes + AttributeBytes)
        {
            int length = BinaryPrimitives.ReadInt32LittleEndian(messages);
            int type = messages[4], subsystem = messages[5];
            int nameLength = BinaryPrimitives.ReadUInt16LittleEndian(messages[(HeaderBytes + FamilyBytes)..]) - AttributeBytes;
            ushort attribute = BinaryPrimitives.ReadUInt16LittleEndian(messages[(HeaderBytes + FamilyBytes + 2)..]);
            ReadOnlySpan<byte> rest = messages[(HeaderBytes + FamilyBytes + AttributeBytes)..];
            if (subsystem == NfTables && type != NewGeneration && attribute == NameOfTable && nameLength > 0 && nameLength <= rest.Length)
            {
                changes.Add(new RulesetChange(Encoding.UTF8.GetString(rest[..nameLength]).TrimEnd('\0'), type == DeleteTable));
            }

            int next = (length + 3) & ~3; // aligned to 4 bytes
            if (next < HeaderBytes || next > messages.Length)
            {
                break;
            }

            messages = messages[next..];
        }

        return changes;
    }
}
