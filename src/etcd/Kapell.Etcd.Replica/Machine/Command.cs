using System.Buffers.Binary;
using System.Text;
using Google.Protobuf;
using Kapell.Etcd.Protocol;
using Kapell.Mvcc.Auth;

namespace Kapell.Etcd.Replica.Machine;

/// <summary>The type of a command in the log. The numbers are stored on disk and must not change.</summary>
public enum CommandKind : byte
{
    /// <summary>Sets one key.</summary>
    Put = 1,

    /// <summary>Deletes a key or a range of keys.</summary>
    DeleteRange = 2,

    /// <summary>Runs a transaction.</summary>
    Txn = 3,

    /// <summary>Compacts the history up to a revision.</summary>
    Compact = 4,

    /// <summary>Creates a lease.</summary>
    LeaseGrant = 5,

    /// <summary>Revokes a lease and deletes its keys.</summary>
    LeaseRevoke = 6,

    /// <summary>Activates or deactivates an alarm.</summary>
    Alarm = 7,

    /// <summary>Publishes a member's name and client URLs, in a <see cref="Member"/> message.</summary>
    MemberAttributes = 8,

    /// <summary>Changes a member's peer URLs, in a <see cref="Member"/> message.</summary>
    MemberUpdate = 9,

    /// <summary>Enables authentication.</summary>
    AuthEnable = 10,

    /// <summary>Disables authentication.</summary>
    AuthDisable = 11,

    /// <summary>Adds a user.</summary>
    UserAdd = 12,

    /// <summary>Deletes a user.</summary>
    UserDelete = 13,

    /// <summary>Changes a user's password.</summary>
    UserChangePassword = 14,

    /// <summary>Grants a role to a user.</summary>
    UserGrantRole = 15,

    /// <summary>Revokes a role from a user.</summary>
    UserRevokeRole = 16,

    /// <summary>Adds a role.</summary>
    RoleAdd = 17,

    /// <summary>Deletes a role.</summary>
    RoleDelete = 18,

    /// <summary>Grants a permission to a role.</summary>
    RoleGrantPermission = 19,

    /// <summary>Revokes a permission from a role.</summary>
    RoleRevokePermission = 20,

    /// <summary>Issues a simple auth token, in a <see cref="Protocol.TokenGrant"/> message.</summary>
    TokenGrant = 21,

    /// <summary>Replicates the remaining TTLs of leases, for the next leader.</summary>
    LeaseCheckpoint = 22,
}

/// <summary>
/// The data of a log entry. Format: the request ID (8 bytes, little-endian), by which the proposing member finds the waiting client; the
/// kind (1 byte); if its top bit is set, the caller: auth revision (8), name length (4), name; if its next bit is set, the minor and
/// patch number of an <see cref="EtcdRelease"/> (2); then the protobuf request.
/// </summary>
public readonly record struct Command(ulong Id, CommandKind Kind, IMessage Request)
{
    private const int PrefixBytes = 9;
    private const int CallerBytes = 12;
    private const int ReleaseBytes = 2;
    private const byte CallerFlag = 0x80;
    private const byte ReleaseFlag = 0x40;

    /// <summary>The user whose permissions apply; anonymous if authentication is disabled.</summary>
    public Caller Caller { get; init; }

    /// <summary>The release whose rules apply to a command from etcd's log; null for Kapell's own.</summary>
    internal EtcdRelease? Etcd { get; init; }

    /// <summary>Encodes the command as the data of a log entry.</summary>
    public byte[] Encode()
    {
        int nameBytes = Caller.IsNobody ? 0 : Encoding.UTF8.GetByteCount(Caller.Name!);
        int before = PrefixBytes + (Caller.IsNobody ? 0 : CallerBytes + nameBytes) + (Etcd is null ? 0 : ReleaseBytes);
        byte[] data = new byte[before + Request.CalculateSize()];
        BinaryPrimitives.WriteUInt64LittleEndian(data, Id);
        data[8] = (byte)Kind;
        if (!Caller.IsNobody)
        {
            data[8] |= CallerFlag;
            BinaryPrimitives.WriteUInt64LittleEndian(data.AsSpan(PrefixBytes), Caller.Revision);
            BinaryPrimitives.WriteInt32LittleEndian(data.AsSpan(PrefixBytes + 8), nameBytes);
            Encoding.UTF8.GetBytes(Caller.Name!, data.AsSpan(PrefixBytes + CallerBytes));
        }

        if (Etcd is { } etcd)
        {
            data[8] |= ReleaseFlag;
            (data[before - 2], data[before - 1]) = etcd;
        }

        Request.WriteTo(data.AsSpan(before));
        return data;
    }

    /// <summary>Reads the request ID of an encoded command without decoding the rest.</summary>
    public static ulong IdOf(ReadOnlySpan<byte> data) => BinaryPrimitives.ReadUInt64LittleEndian(data);

    /// <summary>Decodes the data of a log entry.</summary>
    /// <exception cref="InvalidDataException">The data is malformed, or its kind is unknown to this version.</exception>
    public static Command Decode(ReadOnlySpan<byte> data)
    {
        if (data.Length < PrefixBytes)
        {
            throw new InvalidDataException($"log entry of {data.Length} bytes is too short for a command");
        }

        CommandKind kind = (CommandKind)(data[8] & ~(CallerFlag | ReleaseFlag));
        ReadOnlySpan<byte> body = data[PrefixBytes..];
        Caller caller = (data[8] & CallerFlag) == 0 ? default : ReadCaller(ref body);
        EtcdRelease? etcd = (data[8] & ReleaseFlag) == 0 ? null : ReadRelease(ref body);
        try
        {
            return new Command(IdOf(data), kind, Parse(kind, body)) { Caller = caller, Etcd = etcd };
        }
        catch (InvalidProtocolBufferException e)
        {
            throw new InvalidDataException($"log entry holds a {kind} that cannot be read: {e.Message}", e);
        }
    }

    private static IMessage Parse(CommandKind kind, ReadOnlySpan<byte> body) =>
        kind switch
        {
            CommandKind.Put => PutRequest.Parser.ParseFrom(body),
            CommandKind.DeleteRange => DeleteRangeRequest.Parser.ParseFrom(body),
            CommandKind.Txn => TxnRequest.Parser.ParseFrom(body),
            CommandKind.Compact => CompactionRequest.Parser.ParseFrom(body),
            CommandKind.LeaseGrant => LeaseGrantRequest.Parser.ParseFrom(body),
            CommandKind.LeaseRevoke => LeaseRevokeRequest.Parser.ParseFrom(body),
            CommandKind.Alarm => AlarmRequest.Parser.ParseFrom(body),
            CommandKind.MemberAttributes or CommandKind.MemberUpdate => Member.Parser.ParseFrom(body),
            CommandKind.AuthEnable => AuthEnableRequest.Parser.ParseFrom(body),
            CommandKind.AuthDisable => AuthDisableRequest.Parser.ParseFrom(body),
            CommandKind.UserAdd => AuthUserAddRequest.Parser.ParseFrom(body),
            CommandKind.UserDelete => AuthUserDeleteRequest.Parser.ParseFrom(body),
            CommandKind.UserChangePassword => AuthUserChangePasswordRequest.Parser.ParseFrom(body),
            CommandKind.UserGrantRole => AuthUserGrantRoleRequest.Parser.ParseFrom(body),
            CommandKind.UserRevokeRole => AuthUserRevokeRoleRequest.Parser.ParseFrom(body),
            CommandKind.RoleAdd => AuthRoleAddRequest.Parser.ParseFrom(body),
            CommandKind.RoleDelete => AuthRoleDeleteRequest.Parser.ParseFrom(body),
            CommandKind.RoleGrantPermission => AuthRoleGrantPermissionRequest.Parser.ParseFrom(body),
            CommandKind.RoleRevokePermission => AuthRoleRevokePermissionRequest.Parser.ParseFrom(body),
            CommandKind.LeaseCheckpoint => LeaseCheckpointRequest.Parser.ParseFrom(body),
            CommandKind.TokenGrant => TokenGrant.Parser.ParseFrom(body),
            _ => throw new InvalidDataException($"log entry holds the unknown command {(byte)kind}: written by a newer version?"),
        };

    private static Caller ReadCaller(ref ReadOnlySpan<byte> body)
    {
        int nameBytes = body.Length < CallerBytes ? -1 : BinaryPrimitives.ReadInt32LittleEndian(body[8..]);
        if (nameBytes < 0 || nameBytes > body.Length - CallerBytes)
        {
            throw new InvalidDataException("log entry ends in the middle of its caller");
        }

        Caller caller = new(
            Encoding.UTF8.GetString(body.Slice(CallerBytes, nameBytes)), BinaryPrimitives.ReadUInt64LittleEndian(body));
        body = body[(CallerBytes + nameBytes)..];
        return caller;
    }

    private static EtcdRelease ReadRelease(ref ReadOnlySpan<byte> body)
    {
        if (body is not [byte minor, byte patch, ..])
        {
            throw new InvalidDataException("log entry ends in the middle of its release of etcd");
        }

        body = body[ReleaseBytes..];
        return new EtcdRelease(minor, patch);
    }
}
