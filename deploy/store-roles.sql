-- Gives each member of compose.yaml a role and a schema of its own, from the lines of their password files.
DO $$
DECLARE
    line text;
BEGIN
    FOREACH line IN ARRAY string_to_array(rtrim(pg_read_file('/run/secrets/store-logins'), E'\n'), E'\n') LOOP
        EXECUTE format('CREATE ROLE %I LOGIN PASSWORD %L', split_part(line, ':', 4), split_part(line, ':', 5));
        EXECUTE format('CREATE SCHEMA AUTHORIZATION %I', split_part(line, ':', 4));
    END LOOP;
EXCEPTION WHEN OTHERS THEN  -- the original report would quote the password
    RAISE 'cannot create the roles of store-logins: error %', SQLSTATE;
END $$;
