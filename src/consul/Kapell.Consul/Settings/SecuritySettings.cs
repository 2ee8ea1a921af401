using Kapell.Consul.Text;

namespace Kapell.Consul.Settings;

/// <summary>The settings for ACLs, TLS and the shared key.</summary>
internal sealed class SecuritySettings
{
    /// <exception cref="FormatException">A setting is invalid.</exception>
    public SecuritySettings(Fields fields, string datacenter)
    {
        Fields acl = fields.Block("acl"), tokens = acl.Block("tokens");
        string authority = fields.Text("primary_datacenter", fields.Text("acl_datacenter", datacenter));
        string policy = acl.Text("default_policy", fields.Text("acl_default_policy", "allow"));
        (HasAcls, AllowsByDefault) = (acl.Switch("enabled", fields.Has("acl_datacenter")), policy == "allow");
        ManagementToken = tokens.Text("initial_management", tokens.Text("master", fields.Text("acl_master_token")));
        (AgentToken, DefaultToken) = (tokens.Text("agent", fields.Text("acl_agent_token")),
            tokens.Text("default", fields.Text("acl_token")));
        (CaFile, CertFile, KeyFile) = (fields.Text("ca_file"), fields.Text("cert_file"), fields.Text("key_file"));
        bool verifiesAll = fields.Switch("verify_incoming");
        (VerifiesAgents, VerifiesClients) = (fields.Switch("verify_incoming_rpc") || verifiesAll,
            fields.Switch("verify_incoming_https") || verifiesAll);
        VerifiesServerName = fields.Switch("verify_server_hostname");
        AgentsUseTls = fields.Switch("verify_outgoing") || VerifiesServerName || VerifiesAgents;
        string key = fields.Text("encrypt");
        Key = System.Buffers.Text.Base64.IsValid(key) ? Convert.FromBase64String(key) : [0];
        string? fault = policy is not ("allow" or "deny") ? "acl.default_policy must be allow or deny"
            : acl.Text("down_policy", "extend-cache") is not ("extend-cache" or "async-cache") ? "acl.down_policy is always extend-cache"
            : !HasAcls && (policy == "deny" || ManagementToken.Length > 0)
            ? "a default policy and a management token need acl.enabled = true"
            : HasAcls && !authority.Equals(datacenter, StringComparison.OrdinalIgnoreCase)
            ? "ACLs are not replicated: primary_datacenter must be the agent's own, and each data centre has its own tokens"
            : Key.Length is not (0 or 16 or 24 or 32) ? "encrypt must be 16, 24 or 32 bytes in base64, such as: openssl rand -base64 32"
            : (CertFile.Length == 0) != (KeyFile.Length == 0) ? "cert_file and key_file need each other"
            : (AgentsUseTls || VerifiesClients) && (CaFile.Length == 0 || CertFile.Length == 0)
            ? "the settings verify_* need ca_file, cert_file and key_file"
            : null;
        if (fault is not null)
        {
            throw new FormatException(fault);
        }
    }

    public bool HasAcls { get; }
    public bool AllowsByDefault { get; }
    public string ManagementToken { get; }
    public string AgentToken { get; }
    public string DefaultToken { get; }
    public string CaFile { get; }
    public string CertFile { get; }
    public string KeyFile { get; }
    public bool AgentsUseTls { get; }

    /// <summary>True if other agents must show a certificate.</summary>
    public bool VerifiesAgents { get; }

    /// <summary>True if HTTPS clients must show a certificate.</summary>
    public bool VerifiesClients { get; }

    /// <summary>True if only a certificate for server.DATACENTER.DOMAIN makes an agent a server.</summary>
    public bool VerifiesServerName { get; }

    /// <summary>The key of <c>encrypt</c>; empty for none.</summary>
    public byte[] Key { get; }

    public bool EncryptsAgents => AgentsUseTls || Key.Length > 0;
}
