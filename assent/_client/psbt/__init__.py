"""PSBTs that come from or go to other programs: reading, describing, completing and signing them."""
