using Kapell.Consul.Tables;

namespace Kapell.Consul.Tests;

/// <summary>The deletions by the leader's timers.</summary>
public sealed class ExpiryTests
{
    private static readonly TimeSpan Second = TimeSpan.FromSeconds(1);
    private readonly Expiry _expiry = new(State.Empty, "dc1", DateTimeOffset.UnixEpoch);
    private Draft _draft = new(State.Empty, DateTimeOffset.UnixEpoch);

    [Fact]
    public void A_failed_client_is_deleted_after_three_days_and_a_failed_server_stays()
    {
        _draft.SetMember(new Member("1", "client", "192.0.2.1", 8301, 0, "", MemberStatus.Alive), "dc1");
        _draft.SetMember(new Member("2", "server", "192.0.2.2", 8301, 8300, "2", MemberStatus.Alive), "dc1");
        Pass(Expiry.SilenceMax - Second);
        Assert.Equal(Check.Passing, HealthOf("client"));
        Pass(TimeSpan.FromHours(72));
        Assert.Equal(Check.Critical, HealthOf("client"));

        Pass(Second);
        Assert.Equal("server", Assert.Single(_draft.State.Members()).Name);
        Assert.Null(_draft.State[Keys.Node("client")]);
        Assert.Equal(Check.Critical, HealthOf("server"));
    }

    [Fact]
    public void A_token_is_refused_at_its_expiration_time_even_before_it_is_deleted()
    {
        DateTime end = DateTime.UnixEpoch.AddMinutes(1);
        _draft.SetToken(new Token("1", "short", "", [], Local: false, end, DateTime.UnixEpoch));
        _draft.SetToken(new Token("2", "lasting", "", [], Local: false, null, DateTime.UnixEpoch));
        Pass(59 * Second);
        Assert.NotNull(_draft.State.TokenOf("short", _draft.Now));
        Assert.Null(_draft.State.TokenOf("short", end));

        Pass(Second);
        Assert.Equal("lasting", Assert.Single(_draft.State.Range(Keys.Tokens)).As<Token>().SecretID);
        Assert.Null(_draft.State[Keys.Secret("short")]);
    }

    private string? HealthOf(string node) => _draft.State.Get<Check>(Keys.Check(node, Check.Alive))?.Status;

    private void Pass(TimeSpan time)
    {
        for (TimeSpan passed = TimeSpan.Zero; passed < time; passed += Second)
        {
            _expiry.Observe(_draft);
            _draft = new Draft(_draft.State, _draft.Now + Second);
            _expiry.Step(_draft, Second);
        }
    }
}
