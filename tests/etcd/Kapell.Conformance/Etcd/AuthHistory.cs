using Google.Protobuf;
using Grpc.Core;
using Kapell.Base;
using Kapell.Etcd.Protocol;
using static Kapell.Conformance.Etcd.StoreClient;

namespace Kapell.Conformance.Etcd;

/// <summary>Sends seeded changes of users, roles, leases and keys, of which the store refuses many.</summary>
internal sealed class AuthHistory(Prng prng, ChannelBase etcd)
{
    public const string Password = "secret";

    // Go's sort may reorder equal keys in a longer list, and etcd's next grant depends on that order.
    private const int PermissionsMax = 6;

    private static readonly string[] Users = ["ann", "bob"], Roles = ["dev", "ops"], Keys = ["a", "b", "c"];
    private readonly Auth.AuthClient _auth = new(etcd);
    private readonly Dictionary<string, Metadata> _tokens = [];
    private bool _hasAlarm;

    public Metadata Root => _tokens["root"];

    public async Task BeginAsync()
    {
        foreach ((string user, string role) in Users.Zip(Roles).Append(("root", "root")))
        {
            await _auth.UserAddAsync(new() { Name = user, Password = Password });
            await _auth.RoleAddAsync(new() { Name = role });
            await _auth.UserGrantRoleAsync(new() { User = user, Role = role });
        }

        await _auth.AuthEnableAsync(new());
        await LogInAsync("root");
    }

    /// <param name="members">The members that get the writes of keys and leases.</param>
    public async Task RunAsync(int steps, params ChannelBase[] members)
    {
        for (int step = 0; step < steps; step++)
        {
            try
            {
                await (prng.Chance(0.35) ? AdministerAsync() : WriteAsync(Pick(members)));
            }
            catch (RpcException e) when (e.StatusCode is StatusCode.PermissionDenied or StatusCode.FailedPrecondition
                or StatusCode.InvalidArgument or StatusCode.NotFound or StatusCode.ResourceExhausted or StatusCode.OutOfRange)
            {
                // A refused request is in the log too, and all members must refuse it.
            }
        }
    }

    /// <summary>Reads everything that the history can change.</summary>
    public async Task<List<string>> ReadAsync(ChannelBase member)
    {
        RangeResponse keys = await new KV.KVClient(member).RangeAsync(new() { Key = Bytes("a"), RangeEnd = Bytes("z") }, Root);
        LeaseLeasesResponse leases = await new Lease.LeaseClient(member).LeaseLeasesAsync(new(), Root);
        List<string> state = [$"{keys.Header.Revision} {keys.Kvs}", string.Join(' ', leases.Leases.Select(static l => l.ID).Order())];
        Auth.AuthClient auth = new(member);
        foreach (string user in (await auth.UserListAsync(new(), Root)).Users)
        {
            state.Add($"{user} {(await auth.UserGetAsync(new() { Name = user }, Root)).Roles}");
        }

        foreach (string role in (await auth.RoleListAsync(new(), Root)).Roles.Except(["root"]))
        {
            state.Add($"{role} {(await auth.RoleGetAsync(new() { Role = role }, Root)).Perm}");
        }

        return state;
    }

    private async Task<Metadata> LogInAsync(string user) => _tokens[user] = _tokens.GetValueOrDefault(user)
        ?? [new("token", (await _auth.AuthenticateAsync(new() { Name = user, Password = Password })).Token)];

    private async Task AdministerAsync()
    {
        (string user, string role) = (Pick(Users), Pick(Roles));
        switch (prng.NextInt(0, 40))
        {
            case 0:
                _tokens.Remove(user);
                await _auth.UserDeleteAsync(new() { Name = user }, Root);
                await _auth.UserAddAsync(new() { Name = user, Password = Password }, Root);
                break;
            case 1:
                await _auth.RoleDeleteAsync(new() { Role = role }, Root);
                await _auth.RoleAddAsync(new() { Name = role }, Root);
                break;
            case < 4:
                await _auth.UserRevokeRoleAsync(new() { Name = user, Role = role }, Root);
                break;
            case < 10:
                await _auth.UserGrantRoleAsync(new() { User = user, Role = role }, Root);
                break;
            case < 15:
                AlarmRequest alarm = new() { MemberID = 1, Alarm = AlarmType.Nospace };
                _hasAlarm = prng.Chance(0.2);
                alarm.Action = _hasAlarm ? AlarmRequest.Types.AlarmAction.Activate : AlarmRequest.Types.AlarmAction.Deactivate;
                await new Maintenance.MaintenanceClient(etcd).AlarmAsync(alarm, Root);
                break;
            default:
                await ChangePermissionAsync(role);
                break;
        }
    }

    private async Task ChangePermissionAsync(string role)
    {
        Permission[] granted = [.. (await _auth.RoleGetAsync(new() { Role = role }, Root)).Perm];
        if (granted.Length == PermissionsMax)
        {
            Permission revoked = Pick(granted);
            await _auth.RoleRevokePermissionAsync(new() { Role = role, Key = revoked.Key, RangeEnd = revoked.RangeEnd }, Root);
            return;
        }

        Permission permission = new()
        {
            PermType = Pick(Enum.GetValues<Permission.Types.Type>()),
            Key = prng.Chance(0.1) ? ByteString.Empty : Key(),
            RangeEnd = Bytes(Pick("", "b", "c", "\0")),
        };
        await _auth.RoleGrantPermissionAsync(new() { Name = role, Perm = permission }, Root);
    }

    private async Task WriteAsync(ChannelBase member)
    {
        // During an alarm etcd checks no permission, which Kapell does not imitate.
        Metadata token = await LogInAsync(_hasAlarm || prng.Chance(0.15) ? "root" : Pick(Users));
        KV.KVClient kv = new(member);
        Lease.LeaseClient leases = new(member);
        Task call = prng.NextInt(0, 12) switch
        {
            0 => leases.LeaseRevokeAsync(new() { ID = prng.NextInt(1, 3) }, token).ResponseAsync,
            1 => kv.DeleteRangeAsync(Delete(), token).ResponseAsync,
            < 4 => leases.LeaseGrantAsync(new() { ID = prng.NextInt(1, 3), TTL = 3600 }, token).ResponseAsync,
            < 7 => kv.PutAsync(Put(), token).ResponseAsync,
            _ => kv.TxnAsync(Txn(), token).ResponseAsync,
        };
        await call;
    }

    private TxnRequest Txn()
    {
        TxnRequest txn = new() { Success = { Operation() } };
        if (prng.Chance(0.4))
        {
            txn.Compare.Add(new Compare { Key = Key(), Version = 0 });
            txn.Failure.Add(Operation());
        }

        return txn;
    }

    private RequestOp Operation() => prng.NextInt(0, 6) switch
    {
        0 => new() { RequestTxn = Txn() },
        1 => new() { RequestDeleteRange = Delete() },
        2 => new() { RequestRange = new() { Key = Key(), Revision = Pick(0, 0, long.MaxValue) } },
        _ => new() { RequestPut = Put() },
    };

    private PutRequest Put() => new() { Key = Key(), Value = Key(), Lease = prng.NextInt(0, 3), PrevKv = prng.Chance(0.3) };

    private DeleteRangeRequest Delete() => new() { Key = Key(), RangeEnd = Bytes(Pick("", "d", "\0")), PrevKv = prng.Chance(0.3) };

    private ByteString Key() => Bytes(Pick(Keys));

    private T Pick<T>(params T[] choices) => choices[prng.NextInt(0, choices.Length)];
}
