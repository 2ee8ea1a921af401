using System.Buffers.Text;
using Kapell.Consul.Text;

namespace Kapell.Consul.Settings;

/// <summary>The settings for ACLs, TLS and the shared key.</summary>
internal sealed class SecuritySettings
{
    private static readonly TimeSpan RightsTtlDefault = TimeSpan.FromSeconds(30);

    public SecuritySettings(Fields fields, string datacenter, bool isServer, List<string> warnings)
    {
        ReadAcls(fields, datacenter, warnings);
        ReadTls(fields, isServer);
        Key = fields.Text("encrypt") is { Length: > 0 } key ? key : null;
        fields.RefuseIf(Key is not null && !IsKey(Key), "encrypt must be 16, 24 or 32 bytes in base64, such as: openssl rand -base64 32");
        DemandsKey = fields.Switch("encrypt_verify_incoming", true);
        ProvesKey = fields.Switch("encrypt_verify_outgoing", true);
        SavesKeyring = !fields.Switch("disable_keyring_file");
    }

    public bool HasAcls { get; private set; }
    public bool AllowsByDefault { get; private set; }

    /// <summary>The default policy, or "off" without ACLs.</summary>
    public string AclPolicy => this switch
    {
        { HasAcls: false } => "off",
        { AllowsByDefault: true } => "allow",
        _ => "deny",
    };

    /// <summary>True if a recursive read of keys needs the level <c>list</c>.</summary>
    public bool GuardsKeyLists { get; private set; }
    public string ManagementToken { get; private set; } = "";

    /// <summary>The agent's own tokens, by their names in <c>/v1/agent/token</c>.</summary>
    public Dictionary<string, string> Tokens { get; } = [];
    public bool SavesTokens { get; private set; }

    /// <summary>How long a client agent keeps a token's rights.</summary>
    public TimeSpan RightsTtl { get; private set; }

    /// <summary>True if a token keeps its last rights while no leader answers.</summary>
    public bool ExtendsRights { get; private set; }

    /// <summary>TLS between agents.</summary>
    public TlsProfile Rpc { get; private set; } = TlsProfile.None;
    public TlsProfile Https { get; private set; } = TlsProfile.None;

    /// <summary>True if only a certificate for server.DATACENTER.DOMAIN makes an agent a server.</summary>
    public bool VerifiesServerName { get; private set; }

    /// <summary>True if a server takes a client agent's token in place of a certificate (<c>auto_encrypt.allow_tls</c>).</summary>
    public bool AdmitsByToken { get; private set; }

    /// <summary>True if a client agent shows its token in place of a certificate (<c>auto_encrypt.tls</c>).</summary>
    public bool JoinsByToken { get; private set; }

    public bool AgentsUseTls => Rpc.VerifiesOutgoing || Rpc.VerifiesIncoming || VerifiesServerName || JoinsByToken;

    /// <summary>The key of <c>encrypt</c>, in base64.</summary>
    public string? Key { get; }

    /// <summary>False admits agents without the key, while encryption is being turned on.</summary>
    public bool DemandsKey { get; }

    /// <summary>False also calls agents without the key, while encryption is being turned on.</summary>
    public bool ProvesKey { get; }
    public bool SavesKeyring { get; }

    public static bool IsKey(string text) => Base64.IsValid(text, out int bytes) && bytes is 16 or 24 or 32;

    private void ReadAcls(Fields fields, string datacenter, List<string> warnings)
    {
        Fields acl = fields.Block("acl");
        Fields tokens = acl.Block("tokens");
        string primary = fields.Text("primary_datacenter", fields.Text("acl_datacenter"));
        string policy = acl.Text("default_policy", fields.Text("acl_default_policy", "allow"));
        string downPolicy = acl.Text("down_policy", fields.Text("acl_down_policy", "extend-cache"));
        HasAcls = acl.Switch("enabled", fields.Has("acl_datacenter"));
        AllowsByDefault = policy == "allow";
        ExtendsRights = downPolicy != "deny";
        GuardsKeyLists = acl.Switch("enable_key_list_policy", fields.Switch("acl_enable_key_list_policy"));
        SavesTokens = acl.Switch("enable_token_persistence");
        TimeSpan ttl = fields.Duration("acl_ttl", RightsTtlDefault);
        RightsTtl = new[] { acl.Duration("token_ttl", ttl), acl.Duration("policy_ttl", ttl), acl.Duration("role_ttl", ttl) }.Min();
        ManagementToken = tokens.Text("initial_management", tokens.Text("master", fields.Text("acl_master_token")));
        Tokens["default"] = tokens.Text("default", fields.Text("acl_token"));
        Tokens["agent"] = tokens.Text("agent", fields.Text("acl_agent_token"));
        Tokens["agent_recovery"] = tokens.Text("agent_recovery", tokens.Text("agent_master", fields.Text("acl_agent_master_token")));
        Tokens["config_file_service_registration"] = tokens.Text("config_file_service_registration");
        Tokens["dns"] = tokens.Text("dns");

        fields.RefuseIf(policy is not ("allow" or "deny"), "acl.default_policy must be allow or deny");
        fields.RefuseIf(downPolicy is not ("allow" or "deny" or "extend-cache" or "async-cache"),
            "acl.down_policy must be allow, deny, extend-cache or async-cache");
        fields.RefuseIf(!HasAcls && !acl.Has("enabled") && (policy == "deny" || ManagementToken.Length > 0),
            "a default policy and a management token need acl.enabled = true");
        bool isSecondary = primary.Length > 0 && !primary.Equals(datacenter, StringComparison.OrdinalIgnoreCase);
        fields.RefuseIf(HasAcls && isSecondary,
            "ACLs are not replicated: primary_datacenter must be the agent's own, and each data centre has its own tokens");
        if (isSecondary)
        {
            warnings.Add(UnusedSettings.Warning("primary_datacenter", "each data centre has its own CA, intentions and defaults"));
        }

        if (HasAcls && downPolicy == "allow")
        {
            warnings.Add(UnusedSettings.Warning("acl.down_policy", "without a leader, a token keeps its last rights and gains none"));
        }
    }

    private void ReadTls(Fields fields, bool isServer)
    {
        Fields tls = fields.Block("tls");
        Fields defaults = tls.Block("defaults");
        Fields rpc = tls.Block("internal_rpc");
        Fields automatic = fields.Block("auto_encrypt");
        TlsProfile common = TlsProfile.None.With(fields).With(defaults);
        Rpc = (common with { VerifiesIncoming = fields.Switch("verify_incoming_rpc") || common.VerifiesIncoming }).With(rpc);
        Https = (common with { VerifiesIncoming = fields.Switch("verify_incoming_https") || common.VerifiesIncoming })
            .With(tls.Block("https"));
        const string ServerName = "verify_server_hostname";
        VerifiesServerName = rpc.Switch(ServerName, defaults.Switch(ServerName, fields.Switch(ServerName)));
        AdmitsByToken = automatic.Switch("allow_tls") && isServer;
        JoinsByToken = automatic.Switch("tls") && !isServer;

        foreach (TlsProfile profile in (TlsProfile[])[Rpc, Https])
        {
            fields.Convert("tls", profile.Rules, null);
            fields.RefuseIf((profile.CertFile is null) != (profile.KeyFile is null), "cert_file and key_file need each other");
        }

        bool lacksCa = (AgentsUseTls && !Rpc.HasCa) || (Https.VerifiesIncoming && !Https.HasCa);
        fields.RefuseIf(lacksCa, "the settings verify_* and auto_encrypt.tls need ca_file or ca_path");
        fields.RefuseIf(AgentsUseTls && isServer && Rpc.CertFile is null, "the settings verify_* need cert_file and key_file on a server");
    }
}
